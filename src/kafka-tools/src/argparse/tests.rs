use super::*;
use crate::generated::{CLUSTER, METADATA_QUORUM, PRODUCER_PERF_TEST, STORAGE};

fn parsed(program: &'static Command, line: &str) -> Result<Given, Stop> {
    parse_with_files(program, &line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
}

fn complaint(program: &'static Command, line: &str) -> Complaint {
    match parsed(program, line) {
        Err(Stop::Wrong(complaint)) => complaint,
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn options_may_be_written_in_every_way() {
    for line in ["format --config x --cluster-id y", "fo --config=x -ty", "format -cx -t=y", "format -sc x --cl y --"] {
        let given = parsed(&STORAGE, line).unwrap();
        assert_eq!((given.command(), given.value("--config"), given.value("-t")), ("format", Some("x"), Some("y")));
    }
}

#[test]
fn an_option_collects_its_values_or_keeps_the_last() {
    let given = parsed(&STORAGE, "format -c x -c z -t y -fa=1 -f b=2").unwrap();
    assert_eq!(given.values("--feature"), ["a=1", "b=2"]);
    assert_eq!(given.values("--config"), ["z"]);
    let line = "--topic t --command-property a=1 b=2 --num-records 1 --throughput -1 --record-size 1";
    let given = parsed(&PRODUCER_PERF_TEST, line).unwrap();
    assert_eq!(given.values("--command-property"), ["a=1", "b=2"]);
    assert_eq!(given.number("--throughput"), Some(-1.0));
}

#[test]
fn usage_errors_have_the_messages_of_argparse4j() {
    for (line, sentence) in [
        ("", "too few arguments"),
        ("f", "ambiguous command: f could match feature-dependencies, format"),
        ("format", "argument --cluster-id/-t is required"),
        ("format -c -s", "argument --config/-c: expected one argument"),
        ("format -s -N", "argument --no-initial-controllers/-N: not allowed with argument --standalone/-s"),
        ("format --c y", "ambiguous option: --c could match --cluster-id, --config"),
        ("format --standalone=1", "argument --standalone/-s: ignore implicit argument '1'"),
        ("info x -c y", "unrecognized arguments: 'x -c y'"),
        ("info -é", "unrecognized arguments: '-é'"),
        ("info @/no/such/file", "Could not read arguments from file '/no/such/file'"),
    ] {
        assert_eq!(complaint(&STORAGE, line).sentence, sentence);
    }
}

#[test]
fn help_of_a_subcommand_needs_no_required_option() {
    assert!(
        matches!(parsed(&METADATA_QUORUM, "describe --he"), Err(Stop::Help(command)) if command.name == "describe")
    );
}

#[test]
fn an_error_is_justified_and_suggests_similar_options() {
    let text = complaint(&CLUSTER, "cluster-id").to_string();
    let end = "kafka-cluster:  error:  one  of   the  arguments  --bootstrap-server/-b  --\nbootstrap-controller/-C is required\n";
    assert!(text.ends_with(end), "{text}");
    assert_eq!(complaint(&CLUSTER, "cluster-id --boostrap-server x").suggestions, ["--bootstrap-server"]);
    assert!(complaint(&CLUSTER, "nonsense").suggestions.is_empty());
}
