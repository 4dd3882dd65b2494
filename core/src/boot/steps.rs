//! The steps of a start: what follows each outcome.
//!
//! [`Boot`](super::Boot) passes each event to the stage that waits for it. The functions here
//! choose the next stage.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::agreed::{Agreed, Terms};
use super::discovering::Discovering;
use super::enroll::Enroll;
use super::first_log::FirstLog;
use super::forming::{Forming, Verdict};
use super::join::{Join, Joined};
use super::restore::{self, Restore};
use super::settle::Settling;
use super::srv::{Listed, Renewal, Srv};
use super::stage::{Course, Stage};
use super::table::{self, Plan};
use super::{Boot, Booted, Progress};
use crate::base::disk::{Op, Script};
use crate::base::error::Refusal;
use crate::base::id::{MemberId, Owner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::rng::{Rng, Stream};
use crate::base::time::Instant;
use crate::base::url::{Scheme, Url};
use crate::boot::Part;
use crate::cluster::identity::Identity;
use crate::cluster::list::InitialCluster;
use crate::config::{Bootstrap, Config, Form, Members, State};
use crate::interface::{Effects, Output};
use crate::storage::disk_state::{self, DiskState};
use crate::storage::peers::write_met;
use crate::storage::told;

impl Boot {
    /// Decides by the contents of the data directory. Until the ports are bound nothing is touched,
    /// so a refusal leaves no trace.
    pub(super) fn decide(
        &mut self,
        now: Instant,
        disk: &DiskState,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match table::decide(disk, &self.config)? {
            Plan::Restart => self.go_on(now, Course::Restart, fx),
            Plan::Proxy => self.go_on(now, Course::Proxy(InitialCluster::default()), fx),
            Plan::First(first) => self.begin(now, *first, fx),
        }
    }

    /// Begins to find out who the members are.
    fn begin(
        &mut self,
        now: Instant,
        first: Bootstrap,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let (config, name) = (&*self.config, &self.config.name);
        match first.members {
            Members::New(_) | Members::Auto(_) => {
                let settled = Settling::begin(first, name, fx)?;
                self.settle(now, settled, fx)
            }
            Members::Existing(_) if !config.endpoints.is_empty() => {
                let (urls, endpoints) = (first.advertise_peer_urls, config.endpoints.clone());
                let enroll = Enroll::begin(name, urls, endpoints, config.replaces, fx)?;
                self.enroll(now, Part::Waiting(enroll), fx)
            }
            Members::Existing(list) => {
                let list = InitialCluster::parse(&list)?;
                let standing = Join::begin(config, list, name, fx)?;
                self.join(now, standing, fx)
            }
            Members::Discovery(discovery) => {
                let rng = Rng::new(self.seed, Stream::Boot);
                let own = InitialCluster::alone(name, &first.advertise_peer_urls);
                let discovering = Discovering::begin(own, first.form, discovery, rng, fx);
                self.stage = Stage::Discovering(Box::new(discovering));
                Ok(())
            }
            Members::Srv(asked) => {
                let urls = first.advertise_peer_urls;
                self.renewal = Some(Box::new(Renewal::new(&asked, name, &urls)));
                let srv = Srv::begin(name, asked, urls, now, fx);
                let terms = Terms { token: first.token, form: first.form };
                self.stage = Stage::Searching(Box::new(srv), terms);
                Ok(())
            }
        }
    }

    pub(super) fn settle(
        &mut self,
        now: Instant,
        settled: Part<Settling, Agreed>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match settled {
            Part::Done(agreed) => self.go_on(now, Course::Form(agreed), fx),
            Part::Waiting(settling) => {
                self.stage = Stage::Settling(settling);
                Ok(())
            }
        }
    }

    pub(super) fn search(
        &mut self,
        now: Instant,
        search: Part<Box<Srv>, Listed>,
        terms: Terms,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let Listed { list, own, state } = match search {
            Part::Done(listed) => listed,
            Part::Waiting(srv) => {
                self.stage = Stage::Searching(srv, terms);
                return Ok(());
            }
        };
        if state == State::Existing {
            let standing = Join::begin(&self.config, list, &own, fx)?;
            return self.join(now, standing, fx);
        }
        let mut agreed = Agreed::new(list, terms, &own)?;
        if state == State::Auto {
            agreed.let_join();
        }
        self.go_on(now, Course::Form(agreed), fx)
    }

    pub(super) fn enroll(
        &mut self,
        now: Instant,
        enrolled: Part<Box<Enroll>, InitialCluster>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match enrolled {
            Part::Waiting(enroll) => {
                self.stage = Stage::Enrolling(enroll);
                Ok(())
            }
            Part::Done(list) => {
                let standing = Join::begin(&self.config, list, &self.config.name, fx)?;
                self.join(now, standing, fx)
            }
        }
    }

    pub(super) fn join(
        &mut self,
        now: Instant,
        standing: Part<Box<Join>, Joined>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match standing {
            Part::Done(joined) => self.go_on(now, Course::Join(joined), fx),
            Part::Waiting(join) => {
                self.stage = Stage::Joining(join);
                Ok(())
            }
        }
    }

    pub(super) fn discovered(
        &mut self,
        now: Instant,
        discovered: Part<Box<Discovering>, Course>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match discovered {
            Part::Done(course) => self.go_on(now, course, fx),
            Part::Waiting(discovering) => {
                self.stage = Stage::Discovering(discovering);
                Ok(())
            }
        }
    }

    /// Takes the next step that the course needs.
    pub(super) fn go_on(
        &mut self,
        now: Instant,
        course: Course,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        if !self.bound {
            return self.listen(course, fx);
        }
        if let Course::Proxy(members) = course {
            self.remove_blank(fx.script);
            self.stage = Stage::Proxying(members);
            return Ok(());
        }
        let Some(identity) = self.identity else {
            let ticket = fx.script.ticket();
            fx.script.push(Op::Read { path: disk_state::IDENTITY.into(), ticket });
            self.stage = Stage::ReadingIdentity(ticket, course);
            return Ok(());
        };
        self.stage = match course {
            Course::Restart => Stage::Restoring(Box::new(Restore::begin(&self.config, fx.script))),
            Course::Form(agreed) => self.form(now, agreed, identity, fx),
            Course::Join(joined) => {
                let joined = joined.unless_known(identity, &self.config)?;
                let Owner { member, cluster } = joined.owner;
                fx.note(Note::BootDecided { member, cluster, restart: false });
                self.tell_of_proxy(member, &joined.members, fx);
                let file = told::write(&joined.members, fx.script);
                Stage::WritingTold(file, identity, joined)
            }
            Course::Discover(discovering) => Stage::Discovering(discovering.register(now, fx)),
            Course::Proxy(members) => Stage::Proxying(members),
        };
        Ok(())
    }

    pub(super) fn listen(&mut self, course: Course, fx: &mut Effects<'_>) -> Result<(), Refusal> {
        let Config { listen_peer_urls: peer, listen_client_urls: client, security, .. } =
            &*self.config;
        security.check_listeners(peer, client)?;
        for (flag, url) in security.unused(peer, client) {
            fx.note(Note::CertificateUnused { flag, url: url.clone() });
        }
        // A proxy has no peers.
        let peer = if matches!(course, Course::Proxy(_)) { Vec::new() } else { peer.clone() };
        let plain = |url: &&Url| url.scheme() == Scheme::Http && !url.is_loopback();
        for url in peer.iter().filter(plain).filter(|_| !course.is_alone()) {
            fx.note(Note::PlainPeers { url: url.clone() });
        }
        fx.out.push(Output::Listen { peer, client: client.clone() });
        self.stage = Stage::Listening(course);
        Ok(())
    }

    /// An earlier start ended before its log held anything, so this one starts as if the directory
    /// were empty.
    pub(super) fn start_over(
        &mut self,
        now: Instant,
        segments: Vec<Arc<str>>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.identity = None;
        self.blank = segments;
        self.decide(now, &DiskState::Empty, fx)
    }

    /// Removes the empty log segments of an earlier start, before this one writes anything.
    pub(super) fn remove_blank(&mut self, script: &mut Script) {
        script.extend(self.blank.drain(..).map(|path| Op::Remove { path }));
    }

    /// Asks the others, or forms the cluster at once. The directory has an identity by now.
    pub(super) fn form(
        &self,
        now: Instant,
        agreed: Agreed,
        identity: Identity,
        fx: &mut Effects<'_>,
    ) -> Stage {
        let Owner { member, cluster } = agreed.owner();
        fx.note(Note::BootDecided { member, cluster, restart: false });
        self.tell_of_proxy(member, &agreed.members(), fx);
        let (own, here) =
            (agreed.own().clone(), (self.config.data_dir.clone(), identity.incarnation));
        let looked_up = self.renewal.as_ref().map(|_| agreed.terms().token.as_str().into());
        let forming = Forming::new(own, agreed.members(), cluster, here, now)
            .or_join(agreed.may_join())
            .looked_up(looked_up);
        let alone = forming.verdict(now) == Verdict::Form;
        if alone || agreed.terms().form == Form::Majority && !agreed.may_join() {
            // Others may do the same, and this member has not asked them. So it campaigns at once
            // only if it is alone; otherwise the election timers decide.
            let first = FirstLog::begin(&self.config, &agreed, identity, alone, fx.script);
            return Stage::Creating(Box::new(first));
        }
        Stage::Forming(agreed, forming)
    }

    /// Notes that the proxy in the environment is not used: members connect to each other directly.
    fn tell_of_proxy(&self, own: MemberId, members: &[Member], fx: &mut Effects<'_>) {
        let others = members.iter().filter(|member| member.id != own);
        self.config.environment_proxy.unused(others).into_iter().for_each(|note| fx.note(note));
    }

    /// Another member has answered.
    pub(super) fn asked(
        &mut self,
        now: Instant,
        agreed: Agreed,
        forming: Forming,
        verdict: Verdict,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.stage = match (verdict, self.identity) {
            (Verdict::Refuse(refusal), _) => return Err(refusal),
            (Verdict::Join(joined), _) => Stage::Joining(Join::found(&self.config, joined, fx)),
            (Verdict::Earlier(list), Some(identity)) => {
                self.form(now, agreed.with(list)?, identity, fx)
            }
            (Verdict::Form | Verdict::Late, Some(_)) => {
                Stage::WritingMet(write_met(forming.met(), fx.script), agreed)
            }
            _ => Stage::Forming(agreed, forming),
        };
        Ok(())
    }

    pub(super) fn restored(
        &self,
        restored: restore::LoadedMember,
        fx: &mut Effects<'_>,
    ) -> Progress {
        let Some(identity) = self.identity else { return Progress::Pending };
        self.told_restart(&restored, fx);
        let restore::LoadedMember {
            owner, wal, shelf, segments, hard, log, snapshot, told, ..
        } = restored;
        let (fresh, campaign) = (false, false);
        let booted = Booted {
            owner,
            identity,
            fresh,
            wal,
            shelf,
            segments,
            hard,
            log,
            snapshot,
            campaign,
            told,
        };
        Progress::Done(Box::new(booted))
    }

    /// Notes what was found, and which flags are ignored because of it.
    pub(super) fn told_restart(&self, found: &restore::LoadedMember, fx: &mut Effects<'_>) {
        let Owner { member, cluster } = found.owner;
        fx.note(Note::BootDecided { member, cluster, restart: true });
        for flag in self.config.ignored_with_data() {
            let data_dir = self.config.data_dir.clone();
            fx.note(Note::FlagIgnored { flag, data_dir });
        }
        found.notes.iter().for_each(|note| fx.note(note.clone()));
    }
}
