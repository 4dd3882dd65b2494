//! The page of a token, for people who wait for its members.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{REGISTRY_DIR, ServiceConfig};
use crate::api::LocalRead;
use crate::api::page::{Page, escape};
use crate::api::v2::keys::ROOT as KEYS;
use crate::base::http::{CallResponse, Reply};
use crate::discovery::TokenListing;
use crate::discovery::response::ServiceResponse;

/// The largest cluster for which each member has its place in a picture.
const MAX_SLOTS: usize = 15;

/// What is read for the page: the size and the members.
pub fn page_reads(token: &str) -> [LocalRead; 2] {
    ["/_config/size", ""].map(|rest| LocalRead {
        path: format!("{KEYS}/{REGISTRY_DIR}/{token}{rest}"),
        recursive: false,
    })
}

/// Shows the size, the registered members, and how many are missing, from the answers to
/// [`page_reads`]. All text is escaped.
pub fn page(token: &str, config: &ServiceConfig, [size, members]: &[CallResponse; 2]) -> Reply {
    let size = match ServiceResponse::parse(size) {
        Ok(ServiceResponse::Node { entry, .. }) => entry.value,
        _ => String::new(),
    };
    let members = match ServiceResponse::parse(members) {
        Ok(ServiceResponse::Node { children, index, .. }) => {
            TokenListing::new(children, index).entries
        }
        _ => Vec::new(),
    };
    let size = size.parse::<usize>().unwrap_or_default();
    let missing = size.saturating_sub(members.len());
    let rows: String =
        members.iter().map(|entry| format!("<li>{}</li>\n", row(&entry.value))).collect();
    let url = format!("{}/{token}", escape(&config.public_url));
    let (state, count, label) = match missing {
        0 => ("good", size, "members: the cluster is complete"),
        1 => ("warning", 1, "member is missing"),
        _ => ("warning", missing, "members are missing"),
    };
    // A cluster with more members than this has no use for a picture.
    let slots = if size <= MAX_SLOTS {
        "<i class=\"taken\"></i>".repeat(size - missing) + &"<i></i>".repeat(missing)
    } else {
        String::new()
    };
    let body = format!(
        "<header class=\"state {state}\">\n<h1><b>{count}</b> {label}</h1>\n\
         <p>{registered} registered, {missing} missing.</p>\n<p class=\"places\">{slots}</p>\n\
         </header>\n\
         <section class=\"panel\">\n<h2>Members so far</h2>\n<ol>\n{rows}</ol>\n{none}</section>\n\
         <section class=\"panel\">\n<h2>To add a member</h2>\n\
         <p>Start it with this flag, the same on all machines:</p>\n\
         <p><code>-discovery {url}</code></p>\n</section>\n",
        registered = members.len(),
        none = if members.is_empty() { "<p class=\"quiet\">None yet.</p>\n" } else { "" },
    );
    let title = format!("{missing} missing – Cluster discovery");
    let style = include_str!("page.css");
    let refresh = Some(5).filter(|_| missing > 0);
    Page { title: &title, refresh, style, script: "", body: &body }.reply()
}

/// A registration, which is `NAME=URL`, in HTML.
fn row(registration: &str) -> String {
    match registration.split_once('=') {
        Some((name, url)) => {
            format!("<b>{}</b> <code>{}</code>", escape(name), escape(url))
        }
        None => format!("<code>{}</code>", escape(registration)),
    }
}
