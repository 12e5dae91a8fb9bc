package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Older brokers cannot read user credential records.
func TestUsersNeedNewBrokers(t *testing.T) {
	c := newCluster(t, 0)
	c.options.Features = append(c.options.Features, metadata.FeatureRange{Name: metadata.UserCredentials})
	create := func() (code kafka.ErrorCode) {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "alice", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)}}
		c.AlterUserScramCredentials(req, func(r *kmsg.AlterUserSCRAMCredentialsResponse) { code = kafka.ErrorCode(r.Results[0].ErrorCode) })
		c.settle()
		return code
	}
	b := c.broker(1)
	if _, err := c.register(b); err != nil {
		t.Fatal(err)
	}
	if got := create(); got != kafka.UnsupportedVersion {
		t.Errorf("with an old broker: %v", got)
	}
	b.BootSequence, b.Incarnation, b.Features = 1, [16]byte{9}, append(b.Features, metadata.FeatureRange{Name: metadata.UserCredentials})
	if _, err := c.register(b); err != nil {
		t.Fatal(err)
	}
	if got := create(); got != kafka.None {
		t.Errorf("after upgrading the broker: %v", got)
	}
}
