package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// startWithCase starts a node on a disk that ignores case, or heeds it.
func startWithCase(t *testing.T, disk *vfs.Memory, ignore bool) (o *operator, stop func() error) {
	disk.IgnoreCase(ignore)
	node := apptest.Start(t, host.Config{FS: disk, Dir: "/data"})
	return newOperator(t, node.Addresses()[0].String()), node.Close
}

func TestCaseCollisionIsRefused(t *testing.T) {
	t.Parallel()
	o, _ := startWithCase(t, vfs.NewMemory(), true)
	created, err := kadm.NewClient(o.client).CreateTopics(t.Context(), 1, 1, nil, "users", "Users")
	if err != nil || created["users"].Err != nil || !errors.Is(created["Users"].Err, kerr.InvalidTopicException) {
		t.Fatalf("got %v, %v", created, err)
	}
	contains(t, o.run("", "topic", "create", "USERS").stderr, `collides with topic "users"`, "ignores case")
	automatic := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("USERS")}}, AllowAutoTopicCreation: true}
	answer, err := automatic.RequestWith(t.Context(), o.client)
	if err != nil || answer.Topics[0].ErrorCode != kerr.InvalidTopicException.Code {
		t.Errorf("automatic creation: got %+v, %v", answer, err)
	}

	o.says("produce users ann")
	_, undo, _ := strings.Cut(o.run("", "topic", "delete", "users", "--yes").stderr, "to undo: gregor ")
	o.says("topic create Users")
	o.says("produce Users bob")
	contains(t, o.run("", strings.Fields(undo)...).stderr, `collides with topic "Users"`)
}

func TestCaseCollisionOfStoredTopicsHasRemedies(t *testing.T) {
	t.Parallel()
	const kind = "topic_names_collide"
	disk := vfs.NewMemory()
	o, stop := startWithCase(t, disk, false)
	o.says("topic create orders -p 1")
	o.says("topic create Orders -p 1")
	o.says("produce orders kept")
	if err := errors.Join(stop(), disk.RemoveAll("/data/logs/Orders-0")); err != nil {
		t.Fatal(err)
	}

	o, stop = startWithCase(t, disk, true)
	o.remedy(kind, "topic delete")
	contains(t, o.run("", "status").stdout, "Orders:0", "ignores case", "case-sensitive")
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	moved, _ := startWithCase(t, disk.Clone(), false)
	moved.awaitEnd(kind)
	moved.says("produce Orders new")
	moved.untilOutput("kept", "consume", "orders", "-e")

	o, _ = startWithCase(t, disk, true)
	o.cure(kind, "topic delete")
	o.untilOutput("kept", "consume", "orders", "-e")
}

func TestInternalNamesAreReservedInAnyCase(t *testing.T) {
	t.Parallel()
	o, _ := startWithCase(t, vfs.NewMemory(), true)
	for _, name := range []string{"__Consumer_offsets", "__Transaction_state", "_Schemas", "_connect-Offsets"} {
		contains(t, o.run("", "topic", "create", name).stderr, strings.ToLower(name), "ignores case")
		automatic := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true}
		answer, err := automatic.RequestWith(t.Context(), o.client)
		if err != nil || answer.Topics[0].ErrorCode != kerr.InvalidTopicException.Code {
			t.Errorf("automatic creation: got %+v, %v", answer, err)
		}
	}
}
