"""What Testcontainers' Redpanda modules and Strimzi's library rely on. harnesses.py runs the libraries themselves."""

from .contract import create, expect_refusal, mounted, start

READY = "Started Kafka API server. Successfully started Redpanda!"


def the_ready_line_ignores_the_log_level_and_follows_the_ports() -> None:
    node = create("redpanda start", "--pandaproxy-addr 0.0.0.0:8082", env=["OTTLA_LOG=ERROR", "OTTLA_UI=1"])
    node.wait_for_line(READY)
    assert node.shell("curl -fs localhost:8081/subjects") == "[]"
    response = node.shell("curl -si -d '{}' localhost:8082/topics/orders")
    assert response.startswith("HTTP/1.1 501") and "no HTTP proxy" in response, response
    assert node.shell("curl -si localhost:9644/").startswith("HTTP/1.1 200")
    assert node.shell("curl -si -A Go-http-client/1.1 localhost:9644/").startswith("HTTP/1.1 404")
    assert node.stop() == 0


def a_proxy_port_in_use_is_only_a_warning() -> None:
    node = create("redpanda start", "--pandaproxy-addr 0.0.0.0:8081")
    node.wait_for_line(READY)
    node.wait_for_line("The HTTP proxy cannot bind")
    assert node.shell("curl -fs localhost:8081/subjects") == "[]"


def startup_waits_for_the_file_of_the_node_js_module() -> None:
    script = "touch /testcontainers_start.sh /etc/redpanda/.bootstrap.yaml; exec bash -x /usr/bin/rpk redpanda start"
    node = create("sh", "-c", script, options=["--user=root"])
    node.wait_for_line("+ sleep")
    node.shell(
        "echo 'redpanda: {advertised_kafka_api: [{address: 127.0.0.2, port: 9092}]}' >/etc/redpanda/redpanda.yaml"
    )
    node.wait_for_line(READY)
    assert node.shell("cat $OTTLA_READY_FILE") == "127.0.0.2:9092"


def the_settings_of_the_security_options_prevent_startup() -> None:
    for name, text in [
        (".bootstrap.yaml", "kafka_enable_authorization: true"),
        ("redpanda.yaml", "redpanda: {kafka_api: [{port: 9092, authentication_method: sasl}]}"),
        ("redpanda.yaml", "schema_registry: {schema_registry_api: [{port: 8081, authentication_method: http_basic}]}"),
    ]:
        node = create("redpanda start", options=mounted("/etc/redpanda", {name: text}))
        expect_refusal(node, "asks for authentication or TLS")
        assert READY not in node.log()


def strimzis_relative_paths_work() -> None:
    file = "config/kraft/server.properties"
    script = f"bin/kafka-storage.sh format -t $(bin/kafka-storage.sh random-uuid) -c {file}"
    node = start("sh", "-c", f"{script} && bin/kafka-server-start.sh {file}")
    assert "LeaderId" in node.shell("bin/kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --status")


def other_commands_get_neither_strimzis_links_nor_its_group() -> None:
    output = start().shell("ls /home/appuser; id -G").split()
    assert "1000" in output and not {"bin", "config", "0"} & set(output), output


CASES = [
    the_ready_line_ignores_the_log_level_and_follows_the_ports,
    a_proxy_port_in_use_is_only_a_warning,
    startup_waits_for_the_file_of_the_node_js_module,
    the_settings_of_the_security_options_prevent_startup,
    strimzis_relative_paths_work,
    other_commands_get_neither_strimzis_links_nor_its_group,
]
