package transfer

// A client has one fetch under way for each broker, and franz-go fixes how long the broker may wait for records. A partition that is
// resumed meanwhile has to wait for the next fetch, so a busy consumer needs a short wait. A quiet one would then send many empty
// fetches. So the connection puts a longer wait into those.

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ProlongFetches lets the brokers wait for at least some time in the client's next fetches. They still answer as soon as they have a record.
// A wait of 0 ends that.
func ProlongFetches(client *kgo.Client, wait time.Duration) {
	wait = min(wait, client.OptValue(kgo.RequestTimeoutOverhead).(time.Duration)/4) // the client's deadline does not know of it
	meterOf(client).leastWait.Store(int32(wait.Milliseconds()))
}

// withLeastWait returns a request as it is, unless it is a fetch with a shorter wait.
func withLeastWait(request []byte, millis int32) []byte {
	const firstFlexible, firstWithoutReplica = 12, 15
	r := kbin.Reader{Src: request}
	size, key, version := r.Int32(), r.Int16(), r.Int16()
	if int(size) != len(request)-4 || key != kmsg.Fetch.Int16() {
		return request
	}
	r.Int32()                // the correlation id
	r.UnsafeNullableString() // the client id
	if version >= firstFlexible {
		kmsg.SkipTags(&r)
	}
	if version < firstWithoutReplica {
		r.Int32()
	}
	at := len(request) - len(r.Src)
	if wait := r.Int32(); !r.Ok() || wait <= closingWait || wait >= millis {
		return request
	}
	request = slices.Clone(request)
	binary.BigEndian.PutUint32(request[at:], uint32(millis))
	return request
}

// closingWait is the wait of the fetch by which a client ends its fetch session.
const closingWait = 1
