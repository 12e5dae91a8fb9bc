package api

import (
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Clients that use Fetch v5 or older do not know KAFKA_STORAGE_ERROR.
func TestStorageErrorForOldClients(t *testing.T) {
	for version, want := range map[int16]kafka.ErrorCode{4: kafka.NotLeaderOrFollower, 5: kafka.NotLeaderOrFollower, 6: kafka.KafkaStorageError, 12: kafka.KafkaStorageError} {
		result := wire.FetchResult{Error: kafka.KafkaStorageError}
		(&API{}).adaptResult(nil, version, &result, nil)
		if result.Error != want {
			t.Errorf("version %d: %v", version, result.Error)
		}
	}
}

// For a partition without a leader, Metadata must return leader -1. If it returned the former leader, clients would
// send their requests there.
func TestMetadataForLeaderlessPartition(t *testing.T) {
	topic := &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{Number: 0, Leader: kafka.NoNode, LeaderEpoch: 7, Replicas: []kafka.NodeID{1}}}}
	got := topicMetadata(metadata.Empty(), topic).Partitions[0]
	if got.Leader != -1 || kafka.ErrorCode(got.ErrorCode) != kafka.LeaderNotAvailable || got.LeaderEpoch != 7 || len(got.OfflineReplicas) != 1 {
		t.Fatalf("%+v", got)
	}
}
