package admin

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// logDir returns a directory on a disk of a million bytes, with one partition of topic t.
func logDir(partition int32, size, free int64) kmsg.DescribeLogDirsResponseDir {
	logs := []kmsg.DescribeLogDirsResponseDirTopicPartition{{Partition: partition, Size: size}}
	return kmsg.DescribeLogDirsResponseDir{TotalBytes: 1_000_000, UsableBytes: free,
		Topics: []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t", Partitions: logs}}}
}

func TestDirectoriesOfOneFileSystemCountOnce(t *testing.T) {
	for name, c := range map[string]struct {
		first, second kmsg.DescribeLogDirsResponseDir
		want          []placement.Disk
	}{
		"shared": {logDir(0, 400_000, 300_000), logDir(1, 300_000, 299_900),
			[]placement.Disk{{Used: 700_000, Free: 299_900}}},
		"unequally free": {logDir(0, 1000, 900_000), logDir(1, 1000, 800_000),
			[]placement.Disk{{Used: 1000, Free: 900_000}, {Used: 1000, Free: 800_000}}},
		"too much for one": {logDir(0, 600_000, 400_000), logDir(1, 600_000, 400_000),
			[]placement.Disk{{Used: 600_000, Free: 400_000}, {Used: 600_000, Free: 400_000}}},
	} {
		b, partitions := placement.Broker{ID: 7}, []placement.Partition{{Topic: "t"}, {Topic: "t", Number: 1}}
		readLogDirs(&b, []kmsg.DescribeLogDirsResponseDir{c.first, c.second}, byName(partitions))
		if !slices.Equal(b.Disks, c.want) || partitions[1].Disks[7] != len(c.want)-1 {
			t.Errorf("%s: got %+v with t-1 on disk %d, want %+v", name, b.Disks, partitions[1].Disks[7], c.want)
		}
	}
}

// brokerFunc answers requests.
type brokerFunc func() (kmsg.Response, error)

func (f brokerFunc) Request(context.Context, kmsg.Request) (kmsg.Response, error) { return f() }

func TestBrokerWithUnknownDisksGetsNoReplicas(t *testing.T) {
	for want, broker := range map[string]brokerFunc{
		"--timeout": func() (kmsg.Response, error) { return nil, context.DeadlineExceeded },
		Reason(kerr.ClusterAuthorizationFailed): func() (kmsg.Response, error) {
			return &kmsg.DescribeLogDirsResponse{Version: 4, ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil
		},
	} {
		l := &Layout{Cluster: placement.Cluster{Brokers: []placement.Broker{{ID: 0}, {ID: 1}},
			Partitions: []placement.Partition{{Topic: "t", Replicas: []int32{0}, InSync: []int32{0}}}}}
		dirs, err := logDirs(t.Context(), broker)
		l.addLogDirs([][]kmsg.DescribeLogDirsResponseDir{{logDir(0, 1000, 900_000)}, dirs}, []error{nil, err})
		stuck := l.Plan().Resize("t", 2, placement.Scope{})
		if len(stuck) != 1 {
			t.Fatalf("%s: the plan uses node 1", want)
		}
		text := l.resizeError(&l.Partitions[0], stuck[0].Obstacle, 2).Error()
		if !strings.Contains(text, "node 1 has not reported its disks") || !strings.Contains(text, want) {
			t.Errorf("got %q, want node 1 and %q", text, want)
		}
	}
}
