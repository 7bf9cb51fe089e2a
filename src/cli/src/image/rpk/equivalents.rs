//! What to use instead of the `rpk` commands that are not implemented.

pub(super) const SUPPORTED: &str = "\
Ottla's rpk supports these commands:
  rpk redpanda start [--kafka-addr LIST] [--advertise-kafka-addr LIST]
                     [--schema-registry-addr LIST] [--set KEY=VALUE]
  rpk cluster health [--exit-when-healthy] [--watch]
  rpk cluster info
  rpk cluster config get KEY
  rpk cluster config set KEY VALUE
  rpk topic create NAME... [-p COUNT] [-r COUNT] [-c KEY=VALUE]
                           [--if-not-exists]
  rpk topic describe NAME... [-s] [-c] [-p] [-a]
  rpk topic alter-config NAME... [--set KEY=VALUE] [--delete KEY]
  rpk topic add-partitions NAME... --num COUNT
  rpk topic delete NAME...
  rpk topic list [NAME...] [--internal]
  rpk version
To reach a broker in another container, add --brokers LIST.";

pub(super) fn of(words: &[&str]) -> &'static str {
    match words {
        ["topic", "produce", ..] => "`kafka-console-producer --topic NAME`",
        ["topic", "consume", ..] => "`kafka-console-consumer --topic NAME --from-beginning`",
        ["topic", "trim" | "trim-prefix", ..] => "`kafka-delete-records`",
        ["topic", "describe-storage", ..] | ["cluster", "logdirs", ..] => "`kafka-log-dirs --describe`",
        ["topic", ..] => "`kafka-topics --describe --topic NAME`",
        ["group", ..] => "`kafka-consumer-groups`",
        ["acl" | "security", "user", ..] => "`kafka-configs --alter --entity-type users`",
        ["acl" | "security", ..] => "`kafka-acls`",
        ["cluster" | "redpanda", "config" | "mode", ..] | ["config", ..] => {
            "`redpanda start --set KEY=VALUE`, KAFKA_* variables, or `kafka-configs --entity-type brokers`"
        }
        ["cluster", "quotas", ..] => "`kafka-configs --entity-type clients`",
        ["cluster", "txn", ..] => "`kafka-transactions`",
        ["cluster", "partitions" | "maintenance", ..] => "`ottla balance` or `kafka-reassign-partitions`",
        ["redpanda", "admin", ..] => "`kafka-cluster list-endpoints` or `ottla balance --drain`",
        ["redpanda", "stop", ..] => "`docker stop`",
        ["cluster" | "debug", ..] | ["redpanda", "check" | "tune", ..] => "`ottla doctor`",
        ["registry", ..] => "`curl` with the schema registry's REST API, or declare schemas in OTTLA_SEED_FILE",
        ["container", ..] => "`ottla cluster`",
        ["profile", ..] => "--brokers or the variable RPK_BROKERS",
        ["connect" | "transform", ..] => "Kafka Connect or Kafka Streams from another image",
        _ => "one of the tools that `ottla tools` lists",
    }
}
