# The binary generates its completions, so they always match its version.
source <(quorate completions bash)
