//! The logic of the commands other than the server: `backup`, `restore`, `import`, `explain`,
//! `replay`, `gateway` and `ctl`.

pub mod backup;
pub mod client;
pub mod explain;
pub mod gateway;
pub mod import;
pub mod recording;
pub mod timeline;
