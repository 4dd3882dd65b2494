//! Tests of command-line parsing, help and `-print-config`.

use clap::ValueEnum as _;
use clap_complete::Shell;
use quorate_core::config::{Flag, Scope};

use super::*;

fn os_args(texts: &[&str]) -> Vec<OsString> {
    texts.iter().map(OsString::from).collect()
}

fn parse_with(args: &[&str], environment: &[(&str, &str)]) -> Result<CommandLine, Refusal> {
    let environment = environment.iter().map(|(k, v)| (OsString::from(k), OsString::from(v)));
    parse(os_args(args), environment.collect::<Vec<_>>())
}

fn parse_args(args: &[&str]) -> Result<CommandLine, Refusal> {
    parse_with(args, &[])
}

fn printed(args: &[&str]) -> String {
    let Command::Print(text) = parse_args(args).unwrap().command else { panic!("{args:?}") };
    text
}

#[test]
fn dash_and_equals_forms_are_equivalent() {
    for args in [
        &["-name", "infra0"][..],
        &["--name", "infra0"],
        &["-name=infra0"],
        &["--name=infra0"],
        &["-name", "other", "--name=infra0"],
        &["-name=other", "-name", "infra0"],
        &["-name=infra0", "--"],
    ] {
        let parsed = parse_args(args).unwrap();
        assert_eq!(parsed.settings.text("name"), Some("infra0"), "{args:?}");
        assert_eq!(parsed.settings.text("data-dir"), None);
        assert_eq!(parsed.command, Command::Serve);
    }
}

#[test]
fn argument_after_flag_is_always_its_value() {
    let list = "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380";
    let parsed = parse_args(&["-initial-cluster", list, "-name", "-data-dir"]).unwrap();
    assert_eq!(parsed.settings.text("initial-cluster"), Some(list));
    assert_eq!(parsed.settings.text("name"), Some("-data-dir"));
    assert_eq!(
        parse_args(&["-initial-cluster=a=b"]).unwrap().settings.text("initial-cluster"),
        Some("a=b")
    );
    assert_eq!(
        parse_args(&["-data-dir="]).unwrap().settings.text("data-dir"),
        None,
        "empty means unset"
    );
    assert_eq!(parse_args(&["-name", "--"]).unwrap().settings.text("name"), Some("--"));
}

#[test]
fn boolean_flag_takes_value_only_after_equals_sign() {
    for (args, value) in [
        (&["-debug"][..], "true"),
        (&["--debug=false"], "false"),
        (&["-debug=1", "-debug=maybe"], "maybe"),
        (&["-debug=false", "-debug"], "true"),
    ] {
        assert_eq!(parse_args(args).unwrap().settings.text("debug"), Some(value), "{args:?}");
    }
    // All flags of etcd 0.4 are read in this way.
    let parsed = parse_args(&["-snapshot", "-v", "-cluster-active-size=3", "-name", "a"]).unwrap();
    assert_eq!(parsed.settings.text("name"), Some("a"));
    assert_eq!(parsed.notices.len(), 3);
    assert_eq!(parsed.notices[1], "flag \"-snapshot\" is no longer supported - ignoring.");
    let refusal = parse_args(&["-debug", "false"]).unwrap_err();
    assert_eq!(refusal.message, "error verifying flags, 'false' is not a valid flag");
}

#[test]
fn invalid_arguments_report_message_and_exit_status() {
    let table: [(&[&str], u8, &str); 12] = [
        (&["-foo"], 2, "flag provided but not defined: -foo"),
        (&["--foo=1"], 2, "flag provided but not defined: -foo"),
        (&["-name"], 2, "flag needs an argument: -name"),
        (&["---name", "x"], 2, "bad flag syntax: ---name"),
        (&["-=x"], 2, "bad flag syntax: -=x"),
        (&["serve"], 1, "error verifying flags, 'serve' is not a valid flag"),
        (&["-name", "a", "b"], 1, "error verifying flags, 'b' is not a valid flag"),
        (&["-"], 1, "error verifying flags, '-' is not a valid flag"),
        (&["--", "-name"], 1, "error verifying flags, '-name' is not a valid flag"),
        (&["", "-name"], 1, "error verifying flags, '' is not a valid flag"),
        (&["dev", "-name", "a"], 2, "flag provided but not defined: -name"),
        (&["completions", "tcsh"], 2, "'quorate completions' needs the name of a shell"),
    ];
    for (args, code, message) in table {
        let refusal = parse_args(args).unwrap_err();
        assert_eq!((refusal.code(), refusal.message.as_str()), (code, message), "{args:?}");
        assert!(!refusal.hints.is_empty());
    }
}

#[test]
fn every_flag_has_an_environment_variable() {
    let is_read = |flag: &&Flag| flag.scope != Scope::Program && flag.name != "config-file";
    for flag in flags::all().filter(is_read) {
        let variable = quorate_core::config::variable_name(flag.name);
        let parsed = parse_with(&[], &[(&variable, "7")]).unwrap();
        assert_eq!(parsed.settings.expose(flag.name), "7", "{variable}");
        let text = if flag.name == "discovery-password" { "***" } else { "7" };
        let expected = GivenValue { text: text.into(), source: ValueSource::Environment };
        assert_eq!(parsed.settings.given(flag.name), Some(&expected), "{variable}");
        let has_no_effect = matches!(flag.scope, Scope::Ignored | Scope::NoEffect { .. });
        let is_ignored =
            has_no_effect || ["feature-gates", "log-rotation-config-json"].contains(&flag.name);
        assert_eq!(parsed.notices.is_empty(), !is_ignored, "{variable}");
    }
}

#[test]
fn flag_without_effect_adds_a_notice() {
    let disabled = parse_args(&["-enable-pprof=false"]).unwrap();
    assert_eq!(disabled.notices, [""; 0]);
    let enabled = parse_args(&["-enable-pprof"]).unwrap();
    assert_eq!(enabled.notices.len(), 1);
    assert!(enabled.notices[0].starts_with("-enable-pprof has no effect: "), "{enabled:?}");
}

#[test]
fn flag_overrides_its_variable_with_a_notice() {
    let parsed = parse_with(&["-name", "flag"], &[("ETCD_NAME", "variable")]).unwrap();
    assert_eq!(parsed.settings.text("name"), Some("flag"));
    assert_eq!(parsed.notices, ["ETCD_NAME is ignored: the flag -name is given"]);
}

#[test]
fn unknown_variables_are_listed_in_one_notice() {
    let environment = [
        ("ETCD_ZZ", "1"),
        ("PATH", "/bin"),
        ("ETCD_AA", "2"),
        ("ETCD_NAME", ""),
        ("ETCD_VERSION", "v3.4"),
    ];
    let parsed = parse_with(&[], &environment).unwrap();
    let expected = "unknown variables in the environment: ETCD_AA, ETCD_VERSION, ETCD_ZZ";
    assert_eq!(parsed.notices, [expected]);
    assert_eq!(parsed.settings.text("name"), None, "an empty variable counts as unset");
}

#[test]
fn version_lists_quorate_before_etcd() {
    for args in [&["--version"][..], &["-version"], &["-name", "a", "-version=t"]] {
        let lines: Vec<_> = printed(args).lines().map(str::to_owned).collect();
        assert_eq!(lines, [concat!("quorate ", env!("CARGO_PKG_VERSION")), "etcd Version: 3.6.14"]);
    }
    assert_eq!(parse_args(&["-version=false"]).unwrap().command, Command::Serve);
    assert!(parse_args(&["-version", "-foo"]).is_err(), "later flags are still checked");
}

#[test]
fn help_lists_every_flag_under_its_heading() {
    for args in [&["-help"][..], &["--help"], &["-name", "a", "-h"]] {
        let text = printed(args);
        for (group, flags) in flags::groups() {
            let from = text.find(&format!("{}:", group.heading())).expect("a heading");
            for flag in flags {
                let at = text[from..].find(&format!("--{}", flag.name));
                assert!(at.is_some(), "{} below {}", flag.name, group.heading());
            }
        }
    }
    let text = printed(&["dev", "--help"]);
    assert!(text.contains("--dir DIR") && !text.contains("--name"));
}

#[test]
fn help_marks_flags_ignored_after_first_start() {
    let text = printed(&["--help"]);
    let help = |flag: &str| {
        let (_, rest) =
            text.split_once(&format!("\n  --{flag} ")).expect("the help lists the flag");
        rest.split_once("\n  --").map_or(rest, |(help, _)| help)
    };
    assert!(help("initial-cluster").contains("Ignored"));
    let resolver = help("discovery-srv-resolver");
    assert!(resolver.contains("DNS server") && !resolver.contains("Ignored"), "{resolver}");
}

#[test]
fn completions_and_man_page_list_every_flag() {
    for &shell in Shell::value_variants() {
        let text = printed(&["completions", &shell.to_string()]);
        let offered = |flag: &&Flag| shell != Shell::Fish || !flag.name.contains('.');
        for flag in flags::all().filter(offered) {
            assert!(text.contains(flag.name), "{} for {shell}", flag.name);
        }
    }
    let page = printed(&["man"]);
    assert!(page.contains(".TH quorate"), "{}", &page[..200]);
    for flag in flags::all() {
        let name = flag.name.replace('-', "\\-");
        assert!(page.contains(&format!("\\-\\-{name}")), "{name}");
    }
}

#[test]
fn dev_accepts_only_its_own_flags() {
    let environment = [("ETCD_NAME", "infra0"), ("ETCD_LOG_FORMAT", "json")];
    let parsed = parse_with(&["dev", "-dir", "x", "-debug"], &environment).unwrap();
    assert_eq!(parsed.command, Command::Dev);
    assert_eq!(parsed.subcommand_flag("dir"), Some("x"));
    assert!(parsed.settings.text("debug").is_some_and(is_true));
    assert_eq!(parsed.settings.text("log-format"), Some("json"));
    assert_eq!(parsed.settings.text("name"), None);
    assert!(parsed.notices.is_empty(), "member variables are not reported as unknown");
}

#[test]
fn print_config_supports_text_and_json() {
    for (args, format) in [
        (&["-print-config"][..], ConfigFormat::Text),
        (&["--print-config=text"], ConfigFormat::Text),
        (&["-print-config=json"], ConfigFormat::Json),
    ] {
        assert_eq!(parse_args(args).unwrap().command, Command::PrintConfig(format), "{args:?}");
    }
    let parsed = parse_with(
        &["-name", "a", "-peer-addr", "10.0.1.10:7001", "-discovery", "https://u:p@d.io/3e86b599"],
        &[("ETCD_INITIAL_CLUSTER_TOKEN", "t")],
    )
    .unwrap();
    let text = print_config(&parsed.settings, ConfigFormat::Text);
    for line in [
        "Member flags:",
        "  name = \"a\" (flag)",
        "  data-dir = \"a.quorate\" (derived from -name)",
        "  listen-peer-urls = \"http://:7001\" (derived from -peer-addr)",
        "  initial-cluster-token = \"t\" (ETCD_INITIAL_CLUSTER_TOKEN)",
        "  election-timeout = \"1000\" (default)",
        "  discovery = \"https://***@d.io/3e86***\" (flag)",
    ] {
        assert!(text.lines().any(|other| other == line), "{line} in {text}");
    }
    assert!(!text.contains("u:p") && !text.contains("bind-addr") && !text.contains("peers-file"));
    let json: serde_json::Value =
        serde_json::from_str(&print_config(&parsed.settings, ConfigFormat::Json)).unwrap();
    assert_eq!(json["name"]["origin"], "flag");
    assert_eq!(json["data-dir"]["from"], "name");
    assert_eq!(json["initial-cluster-token"]["variable"], "ETCD_INITIAL_CLUSTER_TOKEN");
    assert_eq!(json["discovery"]["value"], "https://***@d.io/3e86***");
}

#[test]
fn displayed_command_line_redacts_secrets() {
    let discovery = "-discovery=https://u:p@d.io/3e86abcdef";
    let parsed = parse_with(&["-name", "a", discovery], &[("ETCD_DATA_DIR", "d")]);
    let output = command_line(&parsed.unwrap().settings);
    assert_eq!(output, ["quorate", "-discovery=https://***@d.io/3e86***", "-name=a"]);
}

#[test]
fn help_and_version_accept_all_common_spellings() {
    for args in [&["version"][..], &["-v"], &["-V"], &["--version"]] {
        assert!(printed(args).starts_with("quorate "), "{args:?}");
    }
    let full_help = printed(&["--help"]);
    for command in &command::names() {
        let help = printed(&["help", command]);
        // The client prints the help of its commands itself.
        if !quorate_ctl::is_binary_command(command) {
            assert_eq!(printed(&[command, "--help"]), help, "{command}");
        }
        assert!(
            help.to_lowercase().contains("usage:")
                && full_help.contains(&format!("\n  {command} ")),
            "{command}"
        );
    }
    let refusal = parse_args(&["help", "jion"]).unwrap_err();
    assert_eq!(refusal.hints[0], "did you mean 'quorate join'?");
    // Together with other flags, -v is etcd 0.4's flag.
    assert_eq!(parse_args(&["-v", "-name", "a"]).unwrap().command, Command::Serve);
}

#[test]
fn fish_completions_omit_flags_with_dots() {
    let script = printed(&["completions", "fish"]);
    assert!(script.contains("election-timeout=") && !script.contains("test.coverprofile"));
    assert!(script.ends_with("2>/dev/null)'\n"), "the completions of `quorate ctl` must be last");
}

#[test]
fn typos_and_etcd_commands_get_a_hint() {
    for (args, hint) in [
        (&["-inital-cluster", "x"][..], "did you mean -initial-cluster?"),
        (&["--data_dir=x"], "did you mean -data-dir?"),
        (&["discvery"], "did you mean 'quorate discovery'?"),
        (&["reset-rot"], "did you mean 'quorate reset-root'?"),
        (&["gateway", "-endpoints=a:1"], "quorate gateway start"),
        (&["mkdir", "/a"], "quorate ctl mkdir"),
        (&["backup", "--data-dir", "/var/lib/etcd", "--backup-dir=x"], "quorate backup -endpoints"),
    ] {
        let refusal = parse_args(args).unwrap_err();
        assert!(refusal.hints.iter().any(|other| other.contains(hint)), "{args:?}: {refusal:?}");
    }
    let parsed = parse_with(&[], &[("ETCD_INITAL_CLUSTER", "x")]).unwrap();
    let expected =
        "unknown variables in the environment: ETCD_INITAL_CLUSTER (perhaps ETCD_INITIAL_CLUSTER)";
    assert_eq!(parsed.notices, [expected]);
}

/// Scripts from Windows end lines with carriage returns.
#[test]
fn flags_tolerate_typographic_quotes_and_crlf() {
    for args in [
        &["-name", "infra0\r", "\r"][..],
        &["-force-new-cluster\r", "-name", "infra0"],
        &["-name", "\u{201c}infra0\u{201d}"],
    ] {
        assert_eq!(parse_args(args).unwrap().settings.text("name"), Some("infra0"), "{args:?}");
    }
}

/// Web pages turn hyphens into dashes.
#[test]
fn typographic_dash_in_a_flag_is_refused_by_its_code_point() {
    for (args, code_point) in [
        (&["\u{2013}name", "infra0"][..], "U+2013"),
        (&["\u{2014}name=infra0"], "U+2014"),
        (&["-force\u{2011}new\u{2011}cluster"], "U+2011"),
    ] {
        let refusal = parse_args(args).unwrap_err();
        assert!(refusal.hints.iter().any(|hint| hint.contains(code_point)), "{refusal:?}");
    }
}

#[test]
fn reset_root_strips_typographic_quotes_and_crlf() {
    let args = ["reset-root", "-data-dir", "\u{201c}/srv/a\u{201d}\r"];
    let parsed = parse_with(&args, &[("ETCD_NAME", "infra0\r")]).unwrap();
    assert_eq!(parsed.command, Command::ResetRoot);
    assert_eq!(
        (parsed.settings.text("data-dir"), parsed.settings.text("name")),
        (Some("/srv/a"), Some("infra0"))
    );
}

#[test]
fn variables_tolerate_export_bom_quotes_and_spaces() {
    for (name, value) in [
        ("export ETCD_NAME", "infra0"),
        ("\u{feff}ETCD_NAME", "infra0"),
        ("\"ETCD_NAME", "infra0\""),
        ("ETCD_NAME ", " infra0"),
        ("ETCD_NA\u{200b}ME", "infra0"),
    ] {
        let parsed = parse_with(&[], &[(name, value), ("ETCD_UNSUPPORTED_ARCH", "arm64")]).unwrap();
        assert_eq!(parsed.settings.text("name"), Some("infra0"), "{name:?}");
    }
}

#[test]
fn config_file_overrides_flags_and_variables() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("etcd.yml").display().to_string();
    fs::write(&path, "name: of-file\nforce-new-cluster: true\n").unwrap();
    let environment = [("ETCD_CONFIG_FILE", path.as_str()), ("ETCD_DATA_DIR", "x")];
    for parsed in [
        parse_with(&["-config-file", &path, "-data-dir=x"], &[]).unwrap(),
        parse_with(&[], &environment).unwrap(),
    ] {
        assert_eq!(
            (parsed.settings.text("name"), parsed.settings.text("data-dir")),
            (Some("of-file"), None)
        );
        assert_eq!(parsed.notices.len(), 1, "{:?}", parsed.notices);
        let output = print_config(&parsed.settings, ConfigFormat::Text);
        let line = "  name = \"of-file\" (line 1 of the configuration file)";
        assert!(output.lines().any(|other| other == line), "{output}");
    }
    let join = parse_with(&["join", "-endpoints=http://h:1"], &environment).unwrap();
    assert_eq!(
        (join.settings.text("name"), join.settings.text("force-new-cluster")),
        (Some("of-file"), None)
    );
    let refusal = parse_args(&["-config-file", "/no/such/file"]).unwrap_err();
    assert!(refusal.message.starts_with("cannot read the configuration file /no/such/file: "));
}

#[test]
fn join_accepts_the_usual_flags_and_ignores_discovery() {
    use quorate_core::config::{Config, MemberSource};

    for [one, other] in [
        ["-discovery=http://d/token", "-discovery-fallback=exit"],
        ["-discovery-token=t", "-discovery-endpoints=http://d:1"],
        ["-discovery-srv=example.com", "-discovery-srv-name=a"],
        ["-proxy=off", "-force-new-cluster=false"],
    ] {
        let settings = parse_args(&["join", one, other]).unwrap().settings;
        let config = Config::validate(settings, [0; 32]).unwrap();
        let bootstrap = config.joining("http://h:1", true).unwrap().bootstrap().unwrap();
        assert!(matches!(bootstrap.members, MemberSource::Existing(_)), "{one}");
    }
    let config = Config::validate(parse_args(&["join"]).unwrap().settings, [0; 32]).unwrap();
    assert!(config.joining("", false).unwrap_err().message.ends_with("-endpoints is missing"));
    for flag in ["-proxy=on", "-force-new-cluster", "-force-new-cluster='true'"] {
        assert!(parse_args(&["join", flag]).unwrap_err().syntax, "{flag}");
    }
}

#[test]
fn gateway_collects_repeated_endpoints() {
    let args = ["gateway", "start", "--endpoints=a:1,b:1", "--endpoints", "c:1", "-endpoints=d:1"];
    assert_eq!(parse_args(&args).unwrap().subcommand_flag("endpoints"), Some("a:1,b:1,c:1,d:1"));
}

#[test]
fn explain_takes_a_command_line_that_begins_with_join() {
    let parsed = parse_args(&["explain", "-json", "join", "-endpoints=a:1", "-name=b"]).unwrap();
    assert_eq!(parsed.command, Command::Explain);
    assert!(parsed.joins() && parsed.is_subcommand_flag_set("json"));
    assert!(!parse_args(&["explain", "-name", "join"]).unwrap().joins());
    assert!(parse_args(&["explain", "-name=b", "join"]).is_err());
}

#[test]
fn subcommand_names_a_typographic_dash() {
    let hints = parse_args(&["explain", "\u{2013}name=a"]).unwrap_err().hints;
    assert!(hints[0].contains("U+2013"), "{hints:?}");
    assert!(!hints.iter().any(|hint| hint == arguments::HELP_HINT), "{hints:?}");
}
