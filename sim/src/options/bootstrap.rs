//! The options of the short runs that follow the Clustering Guide.

use super::Options;
use super::draw::zero_or_one_of;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Draws the options of a bootstrap run. A quarter of the runs have no faults.
    pub fn draw_bootstrap(seed: u64) -> Self {
        let mut options = Self::draw_deployment(seed);
        let rng = &mut SimRng::new(seed, RngStream::SurroundingOptions);

        // The discovery service.
        if rng.coin() && options.real_service == 0 {
            options.real_service = 2;
        }
        // The backoff after a third error could outlast a step of a run without faults.
        options.discovery_errors = rng.below(3);

        // The operators.
        if rng.below(4) == 0 && options.safety_ms > 0 && options.members >= 3 {
            options.overlap = rng.between(1, 6);
            (options.first_routine, options.second_routine) = (0, 0);
            // With one of four members out, each of two removals is safe, but not both.
            if options.overlap == 1 && rng.below(3) > 0 {
                options.members = 4;
            }
        }

        // The clients of proxies.
        let has_proxy = options.proxy > 0 || options.extra == 1;
        options.proxy_traffic = u64::from(rng.coin() && has_proxy);

        // The start scripts.
        if rng.below(8) == 0 || options.last_founder == 1 {
            options.start_script = rng.pick(&[0, 1, 1, 2]);
        }

        // The addresses.
        let rng = &mut SimRng::new(seed, RngStream::UrlOptions);
        options.dead_url = rng.pick(&[0, 0, 0, 2]);
        options.reused_address = rng.pick(&[1, 2, 0, 0]) * u64::from(has_proxy);
        options.lone_members = u64::from(rng.below(5) == 0);

        let rng = &mut SimRng::new(seed, RngStream::LimitOptions);
        options.untidy_recoveries = u64::from(rng.below(4) > 0);
        options.auth = u64::from(rng.below(3) == 0);
        if rng.below(6) == 0 && options.discovery == 0 && options.members >= 3 {
            options.scaling = rng.pick(&[1, 1, 2, 3]);
        }
        options.draw_service(seed, 8);
        options.normalized()
    }

    /// Draws the options of a bootstrap run whose operator is alone, and does one thing at a time.
    fn draw_deployment(seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, RngStream::Bootstrap);
        let source = rng.below(8);
        let mut options = Self {
            bootstrap: 1,
            members: [1, 2, 3, 3, 3, 3, 3, 3, 3, 5][rng.index(10)],
            shape_seed: if rng.below(8) == 0 { 0 } else { rng.between(1, 1 << 20) },
            discovery: u64::from(source < 3),
            discovery_v3: u64::from(source == 0),
            srv: u64::from(source >= 6),
            real_service: u64::from(rng.below(6) == 0),
            discovery_login_calls: rng.below(5),
            extra: rng.below(3),
            proxy: [0, 0, 0, 1, 1, 2][rng.index(6)],
            tls: u64::from(rng.below(3) == 0),
            auto_join: u64::from(rng.below(8) == 0),
            last_founder: [0, 0, 0, 0, 0, 1, 2, 3][rng.index(8)],
            first_routine: rng.between(1, 7),
            second_routine: if rng.below(4) == 0 { rng.between(1, 7) } else { 0 },
            error_cases: u64::from(rng.below(5) == 0),
            dead_addresses: u64::from(rng.below(8) == 0),
            delay_min_us: [50, 200, 1000][rng.index(3)],
            delay_mean_us: [100, 1000][rng.index(2)],
            disk_op_us: rng.between(5, 50),
            disk_sync_us: [100, 1000, 8000][rng.index(3)],
            // Less than the timeout of a watch at a discovery service, which would hide a missed event.
            liveness_ms: 15_000,
            // A hundred times as many as an average run has, but only a few seconds of CPU time.
            max_events: 300_000,
            ..Self::default()
        };
        if rng.below(4) > 0 {
            options.draw_bootstrap_faults(rng);
        }
        options.normalized()
    }

    fn draw_bootstrap_faults(&mut self, rng: &mut SimRng) {
        // Founders with `-auto-join` listen for longer.
        self.safety_ms = rng.between(600, 2000) + 1500 * self.auto_join;
        // A member notices a lost response only at the timeout, and its backoff may have grown by then.
        self.liveness_ms = 120_000;
        self.triggers = rng.below(7);
        self.trigger_length_ms = [20, 100, 300][rng.index(3)];
        self.http_fail_ppm = zero_or_one_of([20_000, 50_000, 200_000, 500_000], rng);
        self.slow_ppm = zero_or_one_of([100, 1000, 1000, 5000], rng);
        self.loss_ppm = zero_or_one_of([1000, 1000, 10_000, 30_000], rng);
        self.sync_error_ppm = zero_or_one_of([0, 0, 3000, 20_000], rng);
        self.sync_error_kills = rng.below(2);
        self.resolves_dials = rng.below(2);
    }

    /// Turns off the options that do not apply to the source of the member list.
    pub(super) const fn normalize_bootstrap(&mut self) {
        // A surplus member, a proxy, a misconfigured process, a discovery service and two newcomers.
        self.spares = 6;
        // Only the operator of a run with faults retries.
        if self.safety_ms == 0 {
            self.overlap = 0;
        }
        // A scaling group takes the place of the operator's routines.
        if self.scaling > 0 {
            (self.discovery, self.auto_join) = (0, 1);
            (self.first_routine, self.second_routine, self.overlap) = (0, 0, 0);
            if self.members < 3 {
                self.members = 3;
            }
        }
        if self.discovery > 0 {
            (self.srv, self.auto_join) = (0, 0);
        } else {
            (self.discovery_v3, self.real_service, self.extra) = (0, 0, 0);
        }
        if self.discovery == 0 || self.real_service == 1 {
            self.discovery_errors = 0;
        }
        if self.discovery_v3 == 0 || self.real_service == 1 {
            self.discovery_login_calls = 0;
        }
        if self.last_founder > 1
            && (self.members < 3 || self.discovery + self.srv + self.auto_join > 0)
        {
            self.last_founder = 0;
        }
        // With auth on, `-auto-join` needs peer certificates.
        if self.auto_join > self.tls {
            self.auth = 0;
        }
        // Members with `-auto-join` keep dialling their founders, and so stop another cluster there.
        if self.members < 2 || self.auto_join > 0 {
            self.reused_address = 0;
        }
        // A corrected token must be given, and so must a password, which no directory stores.
        if self.last_founder == 2 || self.discovery_login_calls > 0 {
            self.start_script = 0;
        }
        // Scripts pass `existing` beside a plain list.
        if self.start_script > 1 && self.discovery + self.srv + self.auto_join > 0 {
            self.start_script = 1;
        }
    }
}
