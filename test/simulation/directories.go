package simulation

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// moreDirs lists the entries of log.dirs after the first one, in a run with several log directories.
var moreDirs = []string{dataDir + "/b", dataDir + "/c"}

// directoryOperator moves replicas between the log directories of their nodes, and restarts the nodes that have a
// failed directory. The other simulated clients check that these moves and restarts lose no records.
type directoryOperator struct{ *client }

// addDirectories gives all nodes several log directories. It must be called before they start.
func (s *simulation) addDirectories() {
	s.moreDirs = moreDirs
	throttle := "30000"
	if s.options.Unequal {
		throttle = "300000" // a move that is slower than the busy writer never ends
	}
	for _, h := range s.hosts {
		if s.rand.IntN(2) == 0 {
			h.config["replica.alter.log.dirs.io.max.bytes.per.second"] = throttle
		}
	}
	s.workloads = append(s.workloads, directoryOperator{newClient(s, "directory-operator")})
}

// idle reports whether all directories work and all moves have finished.
func (o directoryOperator) idle() bool {
	idle := true
	for _, h := range o.sim.hosts {
		if idle = idle && h.serves() && !h.hasFailedDirectory(); idle {
			h.process.node.Replicas.Partitions(func(p *replica.Partition) { idle = idle && p.Moving() == nil })
		}
	}
	return idle
}

func (h *host) hasFailedDirectory() bool {
	return h.running() && len(h.process.node.Directories().Online()) <= len(h.sim.moreDirs)
}

func (o directoryOperator) start() {
	o.move()
	o.repair()
}

// move asks a random node to move a random replica to a random directory.
func (o directoryOperator) move() {
	s := o.sim
	h, replicas := s.anyHost(), []*replica.Partition(nil)
	if s.healing {
		return
	}
	if h.serves() {
		h.process.node.Replicas.Partitions(func(p *replica.Partition) { replicas = append(replicas, p) })
	}
	if len(replicas) == 0 {
		o.retry(o.move)
		return
	}
	tp, dirs := replicas[s.rand.IntN(len(replicas))].TopicPartition, append([]string{dataDir}, moreDirs...)
	request := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir:    dirs[s.rand.IntN(len(dirs))] + "/logs",
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}}}}
	o.call(h, request, int16(1+s.rand.IntN(2)), func(r kmsg.Response) {
		if response, ok := r.(*kmsg.AlterReplicaLogDirsResponse); ok {
			if code := response.Topics[0].Partitions[0].ErrorCode; code == 0 {
				s.count("moves between directories", 1)
			} else if code != kafka.ReplicaNotAvailable.Code() {
				o.expectError(code, "AlterReplicaLogDirs of %s", tp)
			}
		}
		s.after(s.between(ms, 200*ms), o.move)
	})
}

// repair runs every few seconds, and restarts each node that has a failed directory.
func (o directoryOperator) repair() {
	s := o.sim
	for _, h := range s.hosts {
		if !h.hasFailedDirectory() || h.process.Paused() || h == s.corrupted {
			continue
		}
		s.expect(h.faults.occurred, "host %d: a directory has failed without a disk fault", h.number)
		s.count("restarts for failed directories", 1)
		if s.rand.IntN(2) == 0 && s.corrupted == nil {
			h.powerCut("after a directory has failed")
		} else {
			h.restart()
		}
	}
	s.after(s.between(100*ms, 4*time.Second), o.repair)
}
