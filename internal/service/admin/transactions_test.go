package admin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// If a coordinator is still loading, the partitions of its transactions are unknown. If partitionsByProducer did not
// return an error, the transactions would be listed as hanging, and `gregor txn hanging --abort` would abort them.
func TestPartitionsByProducerFailsWhileCoordinatorLoads(t *testing.T) {
	described := kadm.DescribedTransactions{"expired": {TxnID: "expired", Err: kerr.TransactionalIDNotFound}}
	topics := kadm.TopicsSet{}
	topics.Add("t", 1)
	described["open"] = kadm.DescribedTransaction{TxnID: "open", ProducerID: 7, Topics: topics}
	partitions, err := partitionsByProducer(described)
	if err != nil || len(partitions) != 1 || !partitions[7].Lookup("t", 1) {
		t.Errorf("got %v, %v", partitions, err)
	}
	described["loading"] = kadm.DescribedTransaction{TxnID: "loading", Err: kerr.CoordinatorLoadInProgress}
	if _, err := partitionsByProducer(described); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		t.Errorf("got %v, want COORDINATOR_LOAD_IN_PROGRESS", err)
	}
}
