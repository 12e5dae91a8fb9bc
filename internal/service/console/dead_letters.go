package console

// This file recognizes the dead letters of Kafka Connect and of Spring by their headers.

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// connectHeaders is the prefix of the headers that Kafka Connect adds to a dead letter.
const connectHeaders = "__connect.errors."

// springOrigins are the prefixes of the headers that locate the original record. @RetryableTopic writes the first, and a plain
// DeadLetterPublishingRecoverer the second.
var springOrigins = []string{"kafka_original-", "kafka_dlt-original-"}

// springHeaders are the prefixes of all headers that Spring adds to a failed record. A copy that kept its count of attempts
// would get no retry.
var springHeaders = []string{"kafka_original-", "kafka_exception-", "kafka_key-exception-", "kafka_dlt-", "retry_topic-",
	"kafka_deliveryAttempt", "springDeserializerException"}

func isSpringHeader(key string) bool {
	return slices.ContainsFunc(springHeaders, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// letterOrigin is where the record of a dead letter was.
type letterOrigin struct {
	topic     string // empty if the record is no dead letter
	partition int32  // negative if it is unknown
	isSpring  bool
}

// originOf reads a record's headers. Spring can add a set of them for each retry topic, so its first set has the origin.
func originOf(headers []kgo.RecordHeader) letterOrigin {
	for _, h := range slices.Backward(headers) {
		if h.Key == connectHeaders+"topic" {
			return letterOrigin{topic: string(h.Value), partition: -1}
		}
	}
	for _, prefix := range springOrigins {
		origin := letterOrigin{topic: string(firstHeader(headers, prefix+"topic")), partition: -1, isSpring: true}
		if number := firstHeader(headers, prefix+"partition"); len(number) == 4 {
			origin.partition = int32(binary.BigEndian.Uint32(number))
		}
		if origin.topic != "" {
			return origin
		}
	}
	return letterOrigin{partition: -1}
}

func firstHeader(headers []kgo.RecordHeader, key string) []byte {
	for _, h := range headers {
		if h.Key == key {
			return h.Value
		}
	}
	return nil
}
