"""The part of the suite `packages` for .NET: docs/examples/tests/Ottla.cs, without xUnit and Confluent.Kafka."""

from typing import TYPE_CHECKING

from . import cache, holders, nodes, strict_probe

if TYPE_CHECKING:
    from .packages import Project

SDK = "dotnet-sdk=10.0.401"


def use(project: Project) -> None:
    create = ["micromamba", "create", "-q", "-y", "-c", "conda-forge", SDK, "-p"]
    sdk = cache.ensure("dotnet", [SDK], lambda folder: cache.command([*create, folder / "env"], tries=3))
    program = sdk / "env" / "lib" / "dotnet" / "dotnet"
    project.env.update(
        DOTNET_CLI_HOME=str(project.scratch),
        DOTNET_CLI_TELEMETRY_OPTOUT="1",
        DOTNET_EnableDiagnostics="0",
        DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE="1",
        DOTNET_GENERATE_ASPNET_CERTIFICATE="0",
        DOTNET_SYSTEM_GLOBALIZATION_INVARIANT="1",
    )
    project.put_on_path(nodes.ottla_binary())
    project.shell('"$1" build --disable-build-servers -o built', program)
    command = program, project.directory / "built" / "holder.dll"
    for promise in (holders.a_killed_test_leaves_nothing, holders.a_forgotten_broker_ends_with_the_test):
        with project.case(promise.__name__.replace("_", " ")):
            promise(project.holder(*command))
    with project.case("the broker is strict"), project.holder(*command).serving() as (_, bootstrap):
        assert strict_probe.is_strict(bootstrap)
    holder = project.holder(*command)
    with project.case("controls arrive, and the end leaves nothing"), holder.serving() as (held, bootstrap):
        assert "Produse" in (said := holders.ask(held, 'faults {"api": "Produse", "disconnect": true}')), said
        holders.do(held, 'faults {"api": "ApiVersions", "disconnect": true}')
        assert not holders.answers(bootstrap)
        holders.do(held, "reset {}")
        assert holders.answers(bootstrap)
        holders.do(held, "stop", "stop")
        assert not holder.leftovers(), holder.leftovers()
