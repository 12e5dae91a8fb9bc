package released

import (
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// formats lists the data formats. Commit 5c35139 wrote the data of format 1, c7d0e203 that of format 2, 8712d73b
// that of format 3, b6bf960f that of format 4, 64285856 that of format 5, 6e943f11 that of format 6, cd70dee1 that of
// format 7, 70a8d62a that of format 8, and cc9635e0 that of format 9.
var formats = []int{1, 2, 3, 4, 5, 6, 7, 8, 9}

// forFormatsFrom runs a test for the given format and each later one, in parallel with other tests.
func forFormatsFrom(t *testing.T, first int, test func(t *testing.T, format int)) {
	t.Parallel()
	for _, format := range formats[slices.Index(formats, first):] {
		t.Run(fmt.Sprint("format=", format), func(t *testing.T) {
			t.Parallel()
			test(t, format)
		})
	}
}

// tokenFormat is the format whose data has a delegation token. An unchanged release cannot make one that outlasts a year.
const tokenFormat = 2

var writeData = flag.String("write-data", "", "path of a release's `binary`, which writes the archive of a format that has none")

// Each archive holds a data directory with every kind of thing that its release could store. The file next to it holds
// what the release itself reported about the data. To add a format, extend formats, writeArchive, survey and the script
// testdata/data/write, and run that script.
func TestStoredDataOpensWhole(t *testing.T) {
	t.Parallel()
	for _, format := range formats {
		t.Run(fmt.Sprint("format=", format), func(t *testing.T) {
			t.Parallel()
			if _, err := os.Stat(archiveFile(format)); err != nil && *writeData != "" {
				writeArchive(t, format, *writeData)
			}
			n := startToday(t, format, unpack(t, format))
			want, got := readLines(t, surveyFile(format)), n.survey()
			for _, fact := range without(want, got) {
				t.Errorf("lost: %s", fact)
			}
			for _, fact := range without(got, want) {
				if !strings.HasPrefix(fact, "GET ") && !strings.HasPrefix(fact, "topic _") { // a later version may add these
					t.Errorf("new:  %s", fact)
				}
			}
			n.checkProducers()
			if format > 1 {
				n.checkOpenTransaction()
				n.checkLogins()
				n.checkShareGroup()
				n.checkSchemaIDs()
			}
			if format > 2 {
				n.checkKeyVersions()
			}
			if format > 5 {
				n.checkPolicy()
			}
			gregor(t, "status", "-b", n.addresses[0])
		})
	}
}

// checkProducers repeats an idempotent producer's last batch, and then starts a new producer.
func (n *node) checkProducers() {
	stored := n.read("idempotent", 0, kgo.ReadUncommitted())
	last := stored[len(stored)-1]
	if offset := n.produceSequence(last.ProducerID, int32(last.Offset)); offset != last.Offset {
		n.Errorf("a repeated batch got offset %d, want %d", offset, last.Offset)
	}
	if id, _, err := n.connect().ProducerID(n.ctx()); err != nil || id <= last.ProducerID {
		n.Errorf("a new producer got the id %d, but %d is in use; error: %v", id, last.ProducerID, err)
	}
}

// checkOpenTransaction commits the transaction that was open when the release was killed.
func (n *node) checkOpenTransaction() {
	open := must(n.admin.DescribeTransactions(n.ctx(), "open"))(n)["open"]
	ended := n.request(&kmsg.EndTxnRequest{TransactionalID: "open", ProducerID: open.ProducerID, ProducerEpoch: open.ProducerEpoch, Commit: true})
	check(n, kerr.ErrorForCode(ended.(*kmsg.EndTxnResponse).ErrorCode))
	var values []string
	n.eventually("the open transaction is visible", func() bool {
		values = nil
		for _, r := range n.read("payments", 0, kgo.ReadCommitted()) {
			values = append(values, string(r.Value))
		}
		return slices.Contains(values, "open")
	})
	if !slices.Equal(values, []string{"committed", "open"}) {
		n.Errorf("the committed records are %q", values)
	}
}

// checkLogins logs in with both hashes of a password and with a token. Only a role lets the user see the topic plain.
func (n *node) checkLogins() {
	logins := map[string]sasl.Mechanism{"SCRAM-SHA-256": alice.AsSha256Mechanism(), "SCRAM-SHA-512": alice.AsSha512Mechanism()}
	if n.format == tokenFormat {
		token := must(n.asAlice().DescribeDelegationTokens(n.ctx()))(n)[0]
		logins["a token"] = scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha256Mechanism()
	}
	for name, mechanism := range logins {
		topics, err := kadm.NewClient(n.connect(kgo.SeedBrokers(n.addresses[1]), kgo.SASL(mechanism))).ListTopics(n.ctx())
		if err != nil || !slices.Equal(topics.Names(), []string{"plain"}) {
			n.Errorf("with %s, alice sees the topics %v; error: %v", name, topics.Names(), err)
		}
	}
}

// checkShareGroup expects the records that the group had released, each in its second delivery.
func (n *node) checkShareGroup() {
	client := n.connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	var offsets []int64
	for _, r := range n.poll(client, len(releasedJobs)) {
		if offsets = append(offsets, r.Offset); r.DeliveryCount() != 2 {
			n.Errorf("job %d has the delivery count %d, want 2", r.Offset, r.DeliveryCount())
		}
	}
	if slices.Sort(offsets); !slices.Equal(offsets, releasedJobs) {
		n.Errorf("the share group got the offsets %v, want %v", offsets, releasedJobs)
	}
}

func (n *node) poll(client *kgo.Client, count int) (records []*kgo.Record) {
	for ctx := n.ctx(); len(records) < count; {
		fetches := client.PollFetches(ctx)
		check(n, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

func (n *node) checkSchemaIDs() {
	type schema struct{ ID int }
	stored := decode[[]schema](n, n.call("GET /registry/schemas?deleted=true", ""))
	added := decode[schema](n, n.call("POST /registry/subjects/later/versions", `{"schema":"\"bytes\""}`))
	if slices.Contains(stored, added) {
		n.Errorf("a new schema got the id %d, which is in use", added.ID)
	}
}

// checkPolicy breaks the stored topic policy, which is in effect only together with its stored confirmation.
func (n *node) checkPolicy() {
	if _, err := n.admin.CreateTopic(n.ctx(), 65, 1, nil, "too-wide"); !errors.Is(err, kerr.PolicyViolation) {
		n.Errorf("a topic that breaks the policy got the error %v", err)
	}
}
