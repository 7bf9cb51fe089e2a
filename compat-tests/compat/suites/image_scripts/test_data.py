"""A node finds its data, and new data goes to a volume."""

from compat.runner import Case

from .stage import APACHE, BITNAMI, CONFLUENT, KRAFT, VOLUME, ZOOKEEPER, Container

USUAL_DIRECTORIES = [
    ([], "/tmp/kraft-combined-logs"),
    (KRAFT, "/tmp/kafka-logs"),
    (ZOOKEEPER, "/tmp/kafka-logs"),
    (["KAFKA_PROCESS_ROLES=broker,controller"], "/tmp/kraft-combined-logs"),
]


def test_a_scratch_mount_does_not_win_over_the_volume(case: Case) -> None:
    for variables, usual in USUAL_DIRECTORIES:
        container = Container(case)
        container.mount("/tmp")
        container.path(usual).mkdir()
        assert container.run(*variables).setting("log.dirs") == VOLUME, variables
        container.mount(usual)
        assert container.run(*variables).setting("log.dirs") == VOLUME, variables


def test_a_mount_at_kafkas_directory_gets_the_data(case: Case) -> None:
    for variables, usual in [*USUAL_DIRECTORIES, (BITNAMI, "/bitnami/kafka/data")]:
        container = Container(case)
        container.mount(usual)
        assert container.run(*variables).setting("log.dirs") == usual, variables


def test_existing_data_opens_where_it_is(case: Case) -> None:
    for usual in ("/tmp/kafka-logs", "/tmp/kraft-combined-logs"):
        container = Container(case)
        container.mount("/tmp")
        container.run(*KRAFT, f"KAFKA_LOG_DIRS={usual}").expect_success()
        for command, variables in ((APACHE, []), (APACHE, KRAFT), (CONFLUENT, KRAFT)):
            assert container.run(*variables, command=command).setting("log.dirs") == usual


def test_data_in_two_places_needs_a_choice(case: Case) -> None:
    for variables, usual in USUAL_DIRECTORIES:
        container = Container(case)
        container.run(*variables).expect_success()
        container.write(f"{usual}/meta.properties", container.path(f"{VOLUME}/meta.properties").read_text())
        container.run(*variables).expect_rejection(f"KAFKA_LOG_DIRS={VOLUME} or KAFKA_LOG_DIRS={usual}")
        assert container.run(*variables, f"KAFKA_LOG_DIRS={VOLUME}").setting("log.dirs") == VOLUME


def test_a_node_does_not_start_empty_beside_its_data(case: Case) -> None:
    container = Container(case)
    container.run(*KRAFT).expect_success()
    container.run(*KRAFT, "KAFKA_LOG_DIRS=/mnt/new").expect_rejection(f"set KAFKA_LOG_DIRS={VOLUME}")
    assert not container.path("/mnt/new").exists()
    container.mount("/bitnami")
    container.run(*BITNAMI).expect_rejection("would start without data in /bitnami/kafka/data")
    container.run(*KRAFT, f"KAFKA_METADATA_LOG_DIR={VOLUME}", f"KAFKA_LOG_DIRS=/mnt/new,{VOLUME}/").expect_success()


def test_wurstmeisters_volume_is_used_or_rejected(case: Case) -> None:
    for content, directory in (("lost+found/file", "/kafka/ottla-logs"), ("create-topics.sh", VOLUME)):
        container = Container(case)
        container.write(f"/kafka/{content}", "")
        container.mount("/kafka")
        for _ in range(2):
            assert container.run(*ZOOKEEPER).setting("log.dirs") == directory
    container = Container(case)
    container.write("/kafka/kafka-logs-0a1b/meta.properties", "version=0")
    container.mount("/kafka")
    container.run(*ZOOKEEPER).expect_rejection("/kafka contains another broker's data")
