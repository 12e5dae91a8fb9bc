package host_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// A user without permissions uses a topic and a group. The cluster must know which permissions the user lacks, whether
// or not it denied the requests. Once exactly those permissions are granted, the same requests must succeed.
func TestUserNeeds(t *testing.T) {
	t.Parallel()
	connect, root := startWithPermissions(t)
	use := func() error {
		alice := connect(1, kgo.SASL(logins("alice", "secret")["SCRAM-SHA-256"]), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("words"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer alice.Close()
		if err := alice.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
			return err
		}
		fetches := alice.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			return err
		}
		return alice.CommitRecords(t.Context(), fetches.Records()...)
	}
	mode := func(value string) {
		t.Helper()
		if err := root.AlterConfigs(t.Context(), admin.AllBrokers, []admin.ConfigChange{{Key: "authorizer.mode", Value: &value}}, false); err != nil {
			t.Fatal(err)
		}
	}
	if err := use(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without permission: %v", err)
	}
	mode("observe")
	if err := use(); err != nil {
		t.Errorf("in observe mode: %v", err)
	}
	needs, silent, err := root.Access.Needs(t.Context(), "alice", time.Now().Add(-time.Hour))
	if err != nil || len(silent) > 0 {
		t.Fatal(silent, err)
	}
	grant := admin.GrantFor(needs)
	if want := (admin.Grant{Produce: []string{"words"}, Consume: []string{"words"}, Groups: []string{"readers"}}); !reflect.DeepEqual(grant, want) {
		t.Errorf("needs %+v, want %+v", grant, want)
	}
	if later, _, err := root.Access.Needs(t.Context(), "alice", time.Now().Add(time.Hour)); err != nil || len(later) > 0 {
		t.Errorf("with a start time in the future: got needs %v and error %v, want neither", later, err)
	}
	if _, err := root.Access.GrantACLs(t.Context(), "User:alice", grant, auth.Allow); err != nil {
		t.Fatal(err)
	}
	mode("enforce")
	if err := use(); err != nil {
		t.Errorf("with the permissions that alice needs: %v", err)
	}
}
