//! The HTML template that the status page and the discovery page share.
//!
//! Style and script are inline. The Content Security Policy allows only those two, and requests to
//! the same origin. The browser thus loads nothing external, and markup in a name cannot run.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use crate::base::http::Reply;

const BASE_STYLE: &str = include_str!("look.css");
/// The favicon: three connected members.
const ICON: &str = "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 \
                    16'%3E%3Cpath d='M8 3 3 12h10z' fill='none' stroke='%236b7a8f'/%3E%3Cg \
                    fill='%231f9d63'%3E%3Ccircle cx='8' cy='3' r='3'/%3E%3Ccircle cx='3' cy='12' \
                    r='3'/%3E%3Ccircle cx='13' cy='12' r='3'/%3E%3C/g%3E%3C/svg%3E";

/// An HTML page. Untrusted text in the title and body must be [escaped](escape).
pub(crate) struct Page<'a> {
    pub(crate) title: &'a str,
    /// The reload interval, in seconds.
    pub(crate) refresh: Option<u32>,
    /// CSS to append to the base style.
    pub(crate) style: &'a str,
    /// JavaScript; may be empty.
    pub(crate) script: &'a str,
    pub(crate) body: &'a str,
}

impl Page<'_> {
    pub(crate) fn reply(&self) -> Reply {
        let Self { title, refresh, style, script, body } = self;
        let refresh = refresh
            .map(|seconds| format!("<meta http-equiv=\"refresh\" content=\"{seconds}\">\n"))
            .unwrap_or_default();
        let style = format!("\n{BASE_STYLE}{style}");
        let mut scripts = String::new();
        let mut allowed = format!("style-src {}", csp_hash(&style));
        if !script.is_empty() {
            let script = format!("\n\"use strict\";\n{script}");
            allowed.push_str(&format!("; script-src {}; connect-src 'self'", csp_hash(&script)));
            scripts = format!("<script>{script}</script>\n");
        }
        let html = format!(
            "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
             <meta name=\"color-scheme\" content=\"light dark\">\n{refresh}\
             <title>{title}</title>\n<link rel=\"icon\" href=\"{ICON}\">\n\
             <style>{style}</style>\n</head>\n<body>\n{body}{scripts}</body>\n</html>\n"
        );
        let policy = format!(
            "default-src 'none'; {allowed}; img-src data:; base-uri 'none'; form-action 'none'; \
             frame-ancestors 'none'"
        );
        let header = |name, value: &str| (name, value.to_string());
        Reply {
            status: 200,
            headers: vec![
                header("Content-Type", "text/html; charset=utf-8"),
                header("Content-Security-Policy", &policy),
                header("X-Content-Type-Options", "nosniff"),
                header("Referrer-Policy", "no-referrer"),
                header("Cache-Control", "no-store"),
                header("Vary", "Accept"),
            ],
            body: html.into(),
        }
    }
}

/// Returns the CSP hash source that allows exactly this inline text.
pub(super) fn csp_hash(text: &str) -> String {
    format!("'sha256-{}'", STANDARD.encode(Sha256::digest(text)))
}

/// Escapes text for HTML content and attribute values.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_characters_are_escaped() {
        assert_eq!(escape("<a href=\"x\">&'"), "&lt;a href=&quot;x&quot;&gt;&amp;&#39;");
    }
}
