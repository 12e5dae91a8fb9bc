package harness

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestClusterSaysWhichNodeExited(t *testing.T) {
	all := NewBrokers("false", t.TempDir(), 2)
	defer all.Kill()
	for _, err := range []error{all.Start(t.Context()), all.Settle(t.Context()), all[0].Stop(Patience)} {
		if err == nil || !strings.Contains(err.Error(), all[0].Address) || !strings.Contains(err.Error(), "has exited (exit status 1)") {
			t.Errorf("got %v", err)
		}
	}
}

func TestSettledNeedsAllNodesLeadersAndReplicas(t *testing.T) {
	both := []int32{0, 1}
	for name, c := range map[string]struct {
		listed int
		leader int32
		inSync []int32
		want   bool
	}{
		"settled":           {2, 0, both, true},
		"a node is missing": {1, 0, both, false},
		"no leader":         {2, -1, both, false},
		"a replica lags":    {2, 0, both[:1], false},
	} {
		partitions := []kmsg.MetadataResponseTopicPartition{{Leader: c.leader, Replicas: both, ISR: c.inSync}}
		metadata := &kmsg.MetadataResponse{
			Brokers: make([]kmsg.MetadataResponseBroker, c.listed),
			Topics:  []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: partitions}},
		}
		if err := checkSettled(metadata, 2); (err == nil) != c.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
