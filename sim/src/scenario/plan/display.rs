//! One-line descriptions of faults, for traces and timelines.

use std::fmt;

use super::{AddUrl, Change, Crash, Fault, Moment};

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partition { side, length_us } => {
                write!(f, "partition of {side:?} from the others {}", for_us(*length_us))
            }
            Self::OneWay { directions, length_us } => {
                let links: Vec<String> =
                    directions.iter().map(|(a, b)| format!("{a}→{b}")).collect();
                write!(f, "cut of {} {}", links.join(" "), for_us(*length_us))
            }
            Self::Isolate { host, length_us } => {
                write!(f, "isolation of n{host} {}", for_us(*length_us))
            }
            Self::Crash { host, by, moment, down_us } => {
                let when = match moment {
                    Moment::Now => "",
                    Moment::NextSync => " in its next sync",
                    Moment::NextLeaderSync => " in its next sync as a leader",
                    Moment::NextElection => " after its next election",
                };
                write!(f, "{by} n{host}{when}, down {}", for_us(*down_us))
            }
            Self::CrashAll { by, down_us } => {
                let times: Vec<String> = down_us.iter().map(|us| for_us(*us)).collect();
                write!(f, "{by} all members, down {}", times.join(", "))
            }
            Self::Stop { host, down_us } => {
                write!(f, "n{host} is asked to stop, down {}", for_us(*down_us))
            }
            Self::Pause { host, length_us } => write!(f, "pause of n{host} {}", for_us(*length_us)),
            Self::Jump { host, by_ms } => write!(f, "the clock of n{host} jumps by {by_ms} ms"),
            Self::Change { changes } => {
                let changes: Vec<String> = changes.iter().map(Change::to_string).collect();
                f.write_str(&changes.join(" and "))
            }
            Self::Full { host, length_us } => {
                write!(f, "the disk of n{host} is full {}", for_us(*length_us))
            }
            Self::Stall { host, length_us } => {
                write!(f, "the disk of n{host} stalls {}", for_us(*length_us))
            }
            Self::FailSync { host } => write!(f, "the next sync of n{host} fails"),
            Self::Triggered(fault) => fault.fmt(f),
            Self::NoFiles { host, length_us } => {
                write!(f, "n{host} cannot open files {}", for_us(*length_us))
            }
            Self::Damage { host, damage } => write!(f, "n{host} is damaged: {damage:?}"),
            Self::TaskBug { host } => write!(f, "the next task of n{host} panics"),
            Self::Rot { host, rot } => write!(f, "the disk of n{host} corrupts data: {rot:?}"),
            Self::Misread { host, rot } => {
                write!(f, "the disk of n{host} returns wrong data: {rot:?}")
            }
            Self::WrongList { host, list, down_us, length_us } => {
                let length = for_us(*length_us);
                write!(
                    f,
                    "n{host} gets a wrong list ({list:?}) {length}, down {}",
                    for_us(*down_us)
                )
            }
            Self::Names { host, trouble, length_us } => {
                write!(f, "the resolver of n{host} is wrong ({trouble:?}) {}", for_us(*length_us))
            }
            Self::Certificate { host, trouble, length_us } => {
                let length = for_us(*length_us);
                write!(f, "the certificate of n{host} is wrong ({trouble:?}) {length}")
            }
            Self::Service { trouble, length_us } => {
                write!(f, "the discovery service is wrong ({trouble:?}) {}", for_us(*length_us))
            }
            Self::LoseFiles { host, loss, length_us } => {
                write!(f, "n{host} loses files ({loss:?}) {}", for_us(*length_us))
            }
            Self::LoseDirectory { host, length_us } => {
                write!(f, "n{host} runs without its directory {}", for_us(*length_us))
            }
            Self::Wipe { host, down_us } => {
                write!(f, "the data of n{host} is lost, down {}", for_us(*down_us))
            }
            Self::Swap { hosts: (a, b), down_us, length_us } => {
                let length = for_us(*length_us);
                write!(f, "n{a} and n{b} get each other's data {length}, down {}", for_us(*down_us))
            }
            Self::Force { host, down_us } => {
                write!(f, "n{host} gets -force-new-cluster, down {}", for_us(*down_us))
            }
            Self::Twin { host, of, length_us } => {
                write!(f, "n{host} is started as the member of n{of} {}", for_us(*length_us))
            }
            Self::Stranger { host, of, wrong, length_us } => {
                let length = for_us(*length_us);
                write!(f, "n{host} is started at the URL of n{of} with a wrong {wrong:?} {length}")
            }
            Self::Scale { replicas, keeps_volumes, adds_members } => {
                let volumes = if *keeps_volumes { "keeping" } else { "deleting" };
                let members = if *adds_members { ", adding members" } else { "" };
                write!(f, "scaling to {replicas} pods, {volumes} volumes{members}")
            }
            Self::Copy { host } => write!(f, "the data of n{host} is copied"),
            Self::Restore { host, down_us } => {
                write!(f, "n{host} is restored from its copy, down {}", for_us(*down_us))
            }
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Remove { host } => write!(f, "removal of n{host}"),
            Self::Add { host, at, auto } => {
                let state = if *auto { "auto" } else { "existing" };
                let url = match at {
                    AddUrl::Home => "",
                    AddUrl::Elsewhere => " at another's URL",
                    AddUrl::Nowhere => " at a dead URL",
                };
                write!(f, "addition of n{host}{url} ({state})")
            }
            Self::Move { host, by_name: true } => write!(f, "n{host} is listed by its name"),
            Self::Move { host, by_name: false } => write!(f, "n{host} is listed by its address"),
        }
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Power => "loss of power at",
            Self::Kill => "kill of",
        })
    }
}

fn for_us(us: u64) -> String {
    format!("for {}.{:03} s", us / 1_000_000, us / 1000 % 1000)
}
