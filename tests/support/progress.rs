//! Removes the lines of progress, which a command prints only if the machine is slow.

/// Returns `output` without lines such as `receiving: 92 B` and `reverting: 4 of 10 keys`.
pub(crate) fn without_progress(output: &str) -> String {
    output.split_inclusive('\n').filter(|line| !is_progress(line)).collect()
}

fn is_progress(line: &str) -> bool {
    let is_amount = |word: &str| {
        word.parse::<f64>().is_ok() || ["of", "keys", "B", "KiB", "MiB", "GiB"].contains(&word)
    };
    line.trim_end().split_once("ing: ").is_some_and(|(verb, amount)| {
        verb.chars().all(|it| it.is_ascii_lowercase()) && amount.split(' ').all(is_amount)
    })
}
