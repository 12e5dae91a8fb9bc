package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// This file finds the disks of a cluster whose controller does not report them.

// logDirsTimeout returns how long addDisks waits for the brokers. It is short, because a broker with a hung disk never
// answers, but grows with the client's timeout, because one with many partitions answers late.
func (c *PlacementClient) logDirsTimeout() time.Duration {
	return min(max(2*time.Second, c.timeout/15), c.timeout/2)
}

// addDisks adds the disks, the sizes and the cordons (KIP-1066) of the brokers that answer, and lists the other running
// brokers in Unmeasured.
func (c *PlacementClient) addDisks(ctx context.Context, l *Layout) {
	ctx, cancel := context.WithTimeout(ctx, c.logDirsTimeout())
	defer cancel()
	dirs := make([][]kmsg.DescribeLogDirsResponseDir, len(l.Brokers))
	errs := make([]error, len(l.Brokers))
	var all sync.WaitGroup
	for i, b := range l.Brokers {
		if !b.Down {
			all.Go(func() { dirs[i], errs[i] = logDirs(ctx, c.kafka.Broker(int(b.ID))) })
		}
	}
	all.Wait()
	l.addLogDirs(dirs, errs)
}

func logDirs(ctx context.Context, broker kmsg.Requestor) ([]kmsg.DescribeLogDirsResponseDir, error) {
	response, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if _, err := disksOf(response); err != nil {
		return nil, err
	}
	return response.Dirs, nil
}

// addLogDirs takes each broker's directories, or the reason why they are unknown.
func (l *Layout) addLogDirs(dirs [][]kmsg.DescribeLogDirsResponseDir, errs []error) {
	partitions := byName(l.Partitions)
	for i, err := range errs {
		b := &l.Brokers[i]
		if err == nil {
			readLogDirs(b, dirs[i], partitions)
			continue
		}
		why := Reason(err)
		if errors.Is(err, context.DeadlineExceeded) {
			why += "; a longer --timeout may help"
		}
		l.Unmeasured = append(l.Unmeasured, placement.Unchecked{Node: b.ID, Reason: fmt.Sprintf("has not reported its disks (%s)", why)})
	}
}

func readLogDirs(b *placement.Broker, dirs []kmsg.DescribeLogDirsResponseDir, partitions map[TopicPartition]*placement.Partition) {
	var systems []fileSystem
	b.Cordoned = len(dirs) > 0
	for _, dir := range dirs {
		b.Cordoned = b.Cordoned && dir.IsCordoned
		own := fileSystemOf(dir)
		measured := dir.ErrorCode == 0 && dir.TotalBytes > 0
		disk := slices.IndexFunc(systems, own.mayBe)
		switch {
		case !measured:
			disk = len(systems)
		case disk < 0:
			disk, systems = len(systems), append(systems, own)
		default:
			systems[disk].add(own)
		}
		placeLogs(dir, b.ID, disk, partitions)
	}
	for _, s := range systems {
		b.Disks = append(b.Disks, s.Disk)
	}
}

// placeLogs notes the sizes of a directory's logs, and which of the broker's disks they are on.
func placeLogs(dir kmsg.DescribeLogDirsResponseDir, broker int32, disk int, partitions map[TopicPartition]*placement.Partition) {
	for _, t := range dir.Topics {
		for _, log := range t.Partitions {
			p := partitions[TopicPartition{Topic: t.Topic, Partition: log.Partition}]
			if p == nil {
				continue
			}
			if p.Disks == nil {
				p.Disks = map[int32]int{}
			}
			p.Size, p.Disks[broker] = max(p.Size, log.Size), disk
		}
	}
}

// fileSystem is what one or more log directories report of their disk.
type fileSystem struct {
	placement.Disk
	total int64
}

func fileSystemOf(dir kmsg.DescribeLogDirsResponseDir) fileSystem {
	s := fileSystem{placement.Disk{Free: dir.UsableBytes, Cordoned: dir.IsCordoned}, dir.TotalBytes}
	for _, t := range dir.Topics {
		for _, log := range t.Partitions {
			s.Used += log.Size
		}
	}
	return s
}

// mayBe reports whether two directories may share their free space. The protocol does not name devices, so only the
// figures tell, and those are measured a moment apart. Two equal disks that are almost empty look like one. That mistake
// only makes a plan cautious, while the opposite one would fill the disk.
func (s fileSystem) mayBe(other fileSystem) bool {
	drift := s.total / 1000
	equallyFree := max(s.Free-other.Free, other.Free-s.Free) <= drift
	holdsBoth := s.Used+other.Used+s.Free <= s.total+drift
	return s.total == other.total && equallyFree && holdsBoth
}

func (s *fileSystem) add(other fileSystem) {
	s.Used += other.Used
	s.Free = min(s.Free, other.Free)
	s.Cordoned = s.Cordoned && other.Cordoned
}
