//! The HTML page of a discovery token, for operators who are waiting for its members.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{ServiceConfig, registry_read};
use crate::api::LocalRead;
use crate::api::page::{Page, escape};
use crate::base::http::{CallResponse, Reply};
use crate::discovery::TokenListing;
use crate::discovery::response::ServiceResponse;

/// The largest cluster for which the page draws one slot per member.
const MAX_SLOTS: usize = 15;

/// Returns the reads that the page needs: the token's size and its members.
pub fn page_reads(token: &str) -> [LocalRead; 2] {
    [registry_read(&format!("{token}/_config/size")), registry_read(token)]
}

/// Renders the page from the responses to [`page_reads`]. All text is escaped.
pub fn page(token: &str, config: &ServiceConfig, [size, members]: &[CallResponse; 2]) -> Reply {
    let size = match ServiceResponse::parse(size) {
        Ok(ServiceResponse::Node { entry, .. }) => entry.value.parse().unwrap_or_default(),
        _ => 0_usize,
    };
    let members = match ServiceResponse::parse(members) {
        Ok(ServiceResponse::Node { children, index, .. }) => {
            TokenListing::new(children, index).entries
        }
        _ => Vec::new(),
    };
    let missing = size.saturating_sub(members.len());
    let rows: String =
        members.iter().map(|entry| format!("<li>{}</li>\n", row(&entry.value))).collect();
    let url = format!("{}/{token}", escape(&config.public_url));
    let (state, count, label) = match missing {
        0 => ("good", size, "members: the cluster is complete"),
        1 => ("warning", 1, "member is missing"),
        _ => ("warning", missing, "members are missing"),
    };
    let slots = if size <= MAX_SLOTS {
        "<i class=\"taken\"></i>".repeat(size - missing) + &"<i></i>".repeat(missing)
    } else {
        String::new()
    };
    let advice = if missing > 0 {
        format!(
            "<p>Start it with this flag, the same on all machines:</p>\n\
             <p><code>-discovery {url}</code></p>\n"
        )
    } else {
        "<p>This token is used up. Put this before the flags of the new member:</p>\n\
         <p><code>quorate join -endpoints CLIENT_URL</code></p>\n"
            .into()
    };
    let body = format!(
        "<header class=\"state {state}\">\n<h1><b>{count}</b> {label}</h1>\n\
         <p>{registered} registered, {missing} missing.</p>\n<p class=\"places\">{slots}</p>\n\
         </header>\n\
         <section class=\"panel\">\n<h2>Members so far</h2>\n<ol>\n{rows}</ol>\n{none}</section>\n\
         <section class=\"panel\">\n<h2>To add a member</h2>\n{advice}</section>\n",
        registered = members.len(),
        none = if members.is_empty() { "<p class=\"quiet\">None yet.</p>\n" } else { "" },
    );
    let title = format!("{missing} missing – Cluster discovery");
    let style = include_str!("page.css");
    let refresh = (missing > 0).then_some(5);
    Page { title: &title, refresh, style, script: "", body: &body }.reply()
}

/// Renders a registration, `NAME=URL`, as HTML.
fn row(registration: &str) -> String {
    match registration.split_once('=') {
        Some((name, url)) => format!("<b>{}</b> <code>{}</code>", escape(name), escape(url)),
        None => format!("<code>{}</code>", escape(registration)),
    }
}
