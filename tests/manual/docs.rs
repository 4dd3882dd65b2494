//! Tests that the links in the documentation resolve, and that its commands work as printed.
//!
//! Each page runs in its own network namespace, which has the addresses of all machines. HTML
//! comments in the page control the run:
//!
//! - `<!-- run: COMMAND -->` sets up the next block, or checks the result of the last one
//! - `<!-- same on: infra1 infra2 -->` repeats the last block on other machines
//! - `<!-- restart after: COMMAND -->` kills the last server, runs the command, and starts it again
//! - `<!-- stop -->` stops all servers
//! - `<!-- not run: REASON -->` skips the block below it

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Stdio;

use tempfile::TempDir;

use crate::support::cluster::clean_command;
use crate::support::generated::{defined_tests, read, root};
use crate::support::process::{Process, Signal};
use crate::support::{QUORATE, sandbox};

/// Beginnings of commands that keep running, unless they contain one of [`PRINT_FLAGS`].
const SERVER_COMMANDS: &[&str] =
    &["etcd -", "quorate -", "quorate dev", "quorate discovery", "quorate gateway", "quorate join"];
const PRINT_FLAGS: &[&str] = &["-help", "-print-config"];

/// Seconds after which any other command is stopped, and the test fails with its name.
const TIMEOUT_SECS: &str = "60";

/// Makes curl retry, because a member that has just started does not respond yet.
const CURLRC: &str =
    "silent\nshow-error\nfail-with-body\nretry=30\nretry-delay=1\nretry-connrefused\n";

macro_rules! page_tests {
    ($($test:ident: $page:literal, $needs:literal;)*) => {
        const TESTED_PAGES: &[&str] = &[$($page),*];
        $(#[test]
        #[ignore = $needs]
        fn $test() {
            run_page($page);
        })*
    };
}

page_tests! {
    readme_commands_work: "README.md", "needs root";
    bootstrap_page_commands_work: "docs/reference/bootstrap.md", "needs root";
    client_page_commands_work: "docs/start/client.md", "needs root";
    configuration_page_commands_work: "docs/reference/configuration.md", "needs root";
    status_page_commands_work: "docs/operate/status.md", "needs root";
    keys_page_commands_work: "docs/start/keys.md", "needs root";
    client_v2_page_commands_work: "docs/reference/client-v2.md", "needs root";
    keys_v2_page_commands_work: "docs/reference/keys-v2.md", "needs root";
    discovery_page_commands_work: "docs/operate/discovery.md", "needs root";
    import_page_commands_work: "docs/migrate/import.md", "needs etcd 3.4, root";
    cluster_page_commands_work: "docs/start/cluster.md", "needs root";
    networking_page_commands_work: "docs/operate/networking.md", "needs root";
    authentication_page_commands_work: "docs/operate/authentication.md", "needs root";
    backups_page_commands_work: "docs/operate/backups.md", "needs root";
    undo_page_commands_work: "docs/operate/undo.md", "needs root";
    continuous_backups_page_commands_work: "docs/operate/continuous-backups.md", "needs root";
    salvage_page_commands_work: "docs/operate/salvage.md", "needs root";
    membership_page_commands_work: "docs/operate/membership.md", "needs root";
    sizing_page_commands_work: "docs/operate/sizing.md", "needs root";
}

fn run_page(page: &str) {
    let steps = steps(&read(page));
    let mut tools = vec!["ip", "mount"];
    tools.extend(["curl", "etcd", "openssl"].iter().filter(|tool| {
        steps.iter().any(
            |step| matches!(step, PageStep::Run(example) if example.command.starts_with(*tool)),
        )
    }));
    if sandbox::enter(&["--net", "--mount"], &tools) {
        let mut runner = PageRunner::new();
        for step in &steps {
            match step {
                PageStep::Run(example) => runner.run(example),
                PageStep::RestartAfter(example) => runner.restart_after(example),
                PageStep::Stop => runner.stop_servers(),
            }
        }
        runner.stop_servers();
    }
}

enum PageStep {
    Run(Example),
    RestartAfter(Example),
    Stop,
}

/// A command, and what the page shows of its output.
#[derive(Clone, Default)]
struct Example {
    command: String,
    output: String,
}

fn steps(page: &str) -> Vec<PageStep> {
    let mut steps = Vec::new();
    let mut block = Vec::new();
    let mut is_skipped = false;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let comment = line.strip_prefix("<!-- ").and_then(|line| line.strip_suffix(" -->"));
        if ["```console", "```sh"].contains(&line) {
            let text: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            block = if is_skipped { Vec::new() } else { commands(&text.join("\n")) };
            steps.extend(block.iter().cloned().map(PageStep::Run));
        }
        match comment.map(|comment| comment.split_once(": ").unwrap_or((comment, ""))) {
            Some(("run", command)) => steps.push(PageStep::Run(Example::new(command))),
            Some(("restart after", command)) => {
                steps.push(PageStep::RestartAfter(Example::new(command)));
            }
            Some(("same on", machines)) => {
                let repeated = machines
                    .split(' ')
                    .flat_map(|machine| block.iter().map(|s| s.for_machine(machine)));
                steps.extend(repeated.map(PageStep::Run));
            }
            Some(("stop", _)) => steps.push(PageStep::Stop),
            _ => {}
        }
        is_skipped = comment.is_some_and(|comment| comment.starts_with("not run: "));
    }
    steps
}

/// Parses a block. A command begins with `$ `, and continues while its lines end in a backslash.
fn commands(block: &str) -> Vec<Example> {
    let mut commands: Vec<Example> = Vec::new();
    for line in block.replace("\\\n", "").lines() {
        match (line.strip_prefix("$ "), commands.last_mut()) {
            (Some(command), _) => commands.push(Example::new(command)),
            (None, Some(last)) => last.output.push_str(&format!("{line}\n")),
            (None, None) => panic!("a block begins with a command, and not with {line:?}"),
        }
    }
    commands
}

impl Example {
    fn new(command: &str) -> Self {
        Self { command: command.to_owned(), ..Self::default() }
    }

    /// The command for another machine. `infra0` and that machine swap places, also in the member
    /// list, whose order does not matter.
    fn for_machine(&self, machine: &str) -> Self {
        let address = machine.replace("infra", "10.0.1.1");
        let swap = |text: &str, one: &str, other: &str| {
            text.split(one).map(|part| part.replace(other, one)).collect::<Vec<_>>().join(other)
        };
        let command = swap(&swap(&self.command, "infra0", machine), "10.0.1.10", &address);
        Self { command, ..Self::default() }
    }
}

/// `…` in the shown output matches anything.
fn matches_output(pattern: &str, printed: &str) -> bool {
    match pattern.split_once('…') {
        None => pattern == printed,
        Some((prefix, rest)) => printed.strip_prefix(prefix).is_some_and(|printed| {
            rest.is_empty()
                || printed.char_indices().any(|(at, _)| matches_output(rest, &printed[at..]))
        }),
    }
}

fn is_server(command: &str) -> bool {
    let with_variable = command.strip_prefix("env ").and_then(|rest| rest.split_once(' '));
    let command = with_variable.map_or(command, |(_, command)| command);
    (SERVER_COMMANDS.iter().any(|server| command.starts_with(server))
        || command.contains(" -follow"))
        && !PRINT_FLAGS.iter().any(|flag| command.contains(flag))
}

/// Runs the commands like a reader who types them.
struct PageRunner {
    /// Dropped before the directory: a failing test still shows the logs.
    servers: Vec<Process>,
    last_server: Example,
    /// The variables that the page has exported.
    variables: Vec<(String, String)>,
    dir: TempDir,
}

impl PageRunner {
    fn new() -> Self {
        let machines = "ip link set lo up
            for host in 5 10 11 12 13; do ip address add 10.0.1.$host dev lo; done
            for dir in /mnt /var/lib; do mount -t tmpfs none $dir; done";
        sandbox::sh(machines);
        let dir = tempfile::tempdir().expect("a directory for the test");
        symlink(QUORATE, dir.path().join("quorate")).expect("a link is made");
        fs::write(dir.path().join(".curlrc"), CURLRC).expect("a file is written");
        Self { servers: Vec::new(), last_server: Example::default(), variables: Vec::new(), dir }
    }

    fn run(&mut self, example: &Example) {
        let text = &example.command;
        if let Some((name, value)) = text.strip_prefix("export ").and_then(|it| it.split_once('='))
        {
            self.variables.push((name.to_owned(), value.to_owned()));
            return;
        }
        let dir = self.dir.path();
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").expect("there is a path"));
        let run = |program: &str| {
            let mut command = clean_command(program);
            command.current_dir(dir).env("PATH", &path).env("CURL_HOME", dir).stdin(Stdio::null());
            command.envs(self.variables.iter().cloned());
            command
        };
        if is_server(text) {
            let mut shell = run("sh");
            shell.args(["-c", &format!("exec {text}")]);
            let log = dir.join(format!("server{}.log", self.servers.len()));
            self.servers.push(Process::start(shell, &log));
            self.last_server.clone_from(example);
            return;
        }
        let mut shell = run("timeout");
        shell.args(["--kill-after=5", TIMEOUT_SECS, "sh", "-ec", text]);
        let output = shell.output().expect("there is a shell");
        let [printed, stderr] = [output.stdout, output.stderr]
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        assert_ne!(
            output.status.code(),
            Some(124),
            "timed out after {TIMEOUT_SECS} s: {text}\n{stderr}"
        );
        assert!(output.status.success(), "{text}\n{printed}{stderr}");
        // The leading `…` skips the errors that curl printed before a retry succeeded.
        let output = format!("…{}", example.output.trim());
        assert!(
            matches_output(&output, printed.trim()),
            "{text} prints\n{printed}\nand not\n{output}"
        );
    }

    fn restart_after(&mut self, example: &Example) {
        self.servers.pop().expect("a server runs").kill();
        self.run(example);
        let server = self.last_server.clone();
        self.run(&server);
    }

    /// Stops all servers. If one was refused earlier, its exit status shows that here.
    fn stop_servers(&mut self) {
        for server in &self.servers {
            server.signal(Signal::TERM);
        }
        for mut server in self.servers.drain(..) {
            let status = server.wait();
            assert!(matches!(status.code(), Some(0) | None), "{status}: {}", server.log());
        }
    }
}

#[test]
fn links_resolve_and_index_links_to_every_page() {
    let pages = pages();
    let index = read("docs/README.md");
    for page in &pages {
        let path = root().join(page);
        let text = read(page);
        for link in links(&text) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let to = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            let target = fs::read(&to).unwrap_or_else(|e| panic!("{page}: {link}: {e}"));
            let target = String::from_utf8_lossy(&target);
            let mut headings = target.lines().filter(|line| line.starts_with('#')).map(anchor_of);
            let resolves = anchor.is_empty() || headings.any(|heading| heading == anchor);
            assert!(resolves, "{page}: {link}: there is no such heading");
        }
        let is_linked = page.ends_with("README.md")
            || page.contains("/generated/")
            || links(&index).any(|link| *page == format!("docs/{link}").replace("docs/../", ""));
        assert!(is_linked, "docs/README.md has no link to {page}");
        let is_tested = steps(&text).is_empty() || TESTED_PAGES.contains(&page.as_str());
        assert!(is_tested, "{page} shows commands, and no test runs them");
    }
}

/// Relative links of a page.
fn links(page: &str) -> impl Iterator<Item = &str> {
    let links = page.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|link| !link.contains("://"))
}

#[test]
fn handwritten_pages_are_at_most_10_kb() {
    for page in pages().iter().filter(|page| !page.contains("/generated/")) {
        let size = read(page).len();
        assert!(size <= 10_000, "{page} has {size} bytes: move a topic to a page of its own");
    }
}

#[test]
fn source_paths_in_the_docs_exist() {
    for page in pages() {
        let text = read(&page);
        let is_path = |code: &&str| {
            ["core/", "shell/", "sim/", "tests/", "fuzz/"].iter().any(|dir| code.starts_with(dir))
        };
        for path in text.split('`').filter(is_path).filter(|code| !code.contains(' ')) {
            assert!(root().join(path).exists(), "{page} names {path}, which does not exist");
        }
    }
}

/// The anchor that GitHub gives to a heading.
fn anchor_of(heading: &str) -> String {
    let text = heading.trim_start_matches(['#', ' ']).to_lowercase();
    let chars = text.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    chars.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Build commands are not run, but the packages and tests in them must exist.
#[test]
fn packages_and_tests_named_in_the_docs_exist() {
    let mut names = defined_tests();
    for dir in
        ["core", "fuzz/bodies", "shell/ctl", "shell/daemon", "shell/driver", "sim", "sim/planted"]
    {
        let manifest = read(format!("{dir}/Cargo.toml"));
        let quoted = manifest.lines().filter_map(|line| line.strip_prefix("name = \""));
        names.extend(quoted.map(|name| name.trim_end_matches('"').to_owned()));
    }
    let files = fs::read_dir(root().join("sim/tests")).expect("a directory can be listed");
    names.extend(
        files.filter_map(|file| {
            Some(file.ok()?.file_name().to_str()?.strip_suffix(".rs")?.to_owned())
        }),
    );
    for page in pages() {
        let text = read(&page);
        for command in text.lines().filter(|line| line.contains("cargo ")) {
            let words: Vec<&str> = command.split_whitespace().collect();
            for pair in
                words.windows(2).filter(|pair| ["-p", "--test", "--bench"].contains(&pair[0]))
            {
                let name = pair[1].trim_end_matches('`');
                assert!(names.contains(name), "{page}: there is no {name}: {command}");
            }
        }
    }
}

/// All pages, by their paths from the root of the repository.
fn pages() -> BTreeSet<String> {
    let mut pages =
        BTreeSet::from(["README.md", "CONTRIBUTING.md", "SECURITY.md"].map(str::to_owned));
    for folder in ["", "/generated", "/internals", "/migrate", "/operate", "/reference", "/start"] {
        let dir = format!("docs{folder}");
        let files = fs::read_dir(root().join(&dir)).expect("a directory can be listed");
        let names =
            files.map(|file| file.expect("listed").file_name().to_string_lossy().into_owned());
        pages
            .extend(names.filter(|name| name.ends_with(".md")).map(|name| format!("{dir}/{name}")));
    }
    pages
}
