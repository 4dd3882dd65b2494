//! Flags of features that this version does not have.
//!
//! They are known, so that the refusal can name the missing feature. They are refused, so that
//! nobody believes that they work.

use alloc::format;

use super::grammar::{self, Grammar};
use super::settings::display_name;
use super::{Scope, Settings, flags};
use crate::base::error::Refusal;

/// Refuses flags that request a missing feature.
pub(super) fn check(settings: &Settings) -> Result<(), Refusal> {
    for flag in flags::all() {
        let Scope::Missing { feature, inert } = flag.scope else { continue };
        let Some(given) = settings.given(flag.name) else { continue };
        let is_requested = match flag.grammar {
            Grammar::Bool => grammar::boolean(&given.text) != Some(false),
            _ => !inert.contains(&given.text.as_str()),
        };
        if is_requested {
            let location = display_name(flag.name, given.source);
            return Err(not_supported(feature)
                .hint(format!("{location} is {}", given.text))
                .hint(format!("remove {location}; nothing was changed")));
        }
    }
    Ok(())
}

/// The refusal for a feature that this version does not have.
pub fn not_supported(feature: &str) -> Refusal {
    Refusal::new(format!("{feature} is not supported by this version"))
}
