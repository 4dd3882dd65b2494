//! The logic of the commands other than the server: `backup`, `restore`, `import`, `explain`,
//! `verify`, `salvage`, `migrate`, `replay`, `gateway` and `ctl`.

pub mod backup;
pub mod client;
pub mod destination;
pub mod explain;
pub mod gateway;
pub mod import;
pub mod migrate;
pub mod recording;
pub mod rollout;
pub mod salvage;
pub mod timeline;
