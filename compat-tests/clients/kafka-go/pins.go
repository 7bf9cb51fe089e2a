// Package pins keeps `go mod tidy` from removing the client, whose programs are in compat-tests/verdicts.
package pins

import _ "github.com/segmentio/kafka-go"
