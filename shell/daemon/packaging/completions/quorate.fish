# The binary generates its completions, so they always match its version.
quorate completions fish | source
