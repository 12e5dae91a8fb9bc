package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// fixture holds a manager with one topic. It uses an in-memory disk and virtual time.
type fixture struct {
	t         *testing.T
	world     *sim.World
	disk      *vfs.Faulty
	manager   *Manager
	directory *storage.Directory
	image     *metadata.Image
	settings  Settings
}

var topicT = kafka.TopicID{1}

func (s *fixture) TopicSettings(string) Settings { return s.settings }

func newFixture(t *testing.T, partitions int32, replicas []kafka.NodeID, adjust func(*Settings)) *fixture {
	t.Helper()
	s := &fixture{t: t, world: sim.New(1), disk: vfs.NewFaulty(vfs.NewMemory()), image: metadata.Empty()}
	s.settings = Settings{Storage: storage.DefaultOptions(), Limits: limitsOf(storage.DefaultOptions()), MinInsync: 1}
	if adjust != nil {
		adjust(&s.settings)
	}
	directories, err := storage.OpenDirectories(s.world, s.disk, []string{"/logs"},
		storage.DirectoryConfig{ClusterID: "c", NodeID: 1,
			OnFailed: func(error) { s.manager.DirectoryFailed() }})
	if err != nil {
		t.Fatal(err)
	}
	s.directory = directories.First()
	s.manager = New(Options{Runtime: s.world, Node: 1, Directories: directories})
	records := []metadata.Record{
		&metadata.RegisterBroker{Broker: metadata.Broker{ID: 1, Epoch: -1, BootSequence: uint64(s.directory.Meta().BootSeq)}},
		&metadata.TopicRecord{Name: "t", ID: topicT},
	}
	for n := range partitions {
		records = append(records, &metadata.PartitionRecord{Topic: topicT, Partition: metadata.Partition{
			Number: n, Replicas: replicas, Directories: make([]metadata.DirectoryID, len(replicas)), ISR: []kafka.NodeID{1}, Leader: 1}})
	}
	s.apply(records...)
	return s
}

// apply applies metadata records to the manager.
func (s *fixture) apply(records ...metadata.Record) {
	s.t.Helper()
	delta := s.image.Delta()
	for _, r := range records {
		delta.Replay(s.image.Offset()+1, r)
	}
	s.image = delta.Image()
	applied := false
	s.manager.Apply(delta, s, func() { applied = true })
	s.world.Run(time.Second)
	if !applied {
		s.t.Fatal("the metadata was not applied")
	}
}

func (s *fixture) partition(number int32) *Partition {
	return s.manager.TopicByID(topicT).Partition(number)
}

// replicate lets a follower fetch the whole log and report it as durable.
func (s *fixture) replicate(number int32, id kafka.NodeID) {
	s.t.Helper()
	s.world.Run(100 * time.Millisecond)
	p := s.partition(number)
	end := p.Log().End()
	for from := int64(0); ; from = end {
		f := &FetchRequest{Follower: &Follower{ID: id, Epoch: 7}, SessionEpoch: FinalEpoch, ByTopicID: true, MaxBytes: 1 << 20}
		f.Partitions = []FetchPartition{{ID: topicT, Number: number, Epoch: -1, Offset: from, LastEpoch: -1, MaxBytes: 1 << 20, Durable: from}}
		s.manager.Fetch(f, func(resp *FetchResponse) {
			if code := resp.Results[0].Error; code != kafka.None {
				s.t.Fatalf("follower %d got %v", id, code)
			}
			resp.Results[0].Records.Release()
		})
		if from == end {
			s.world.Run(10 * time.Millisecond) // the leader's own sync may have waited for the fetch
			return
		}
	}
}

// request is a produce request that counts its responses.
type request struct {
	Produce
	responses int
}

// produce creates a request with one batch for each partition. Each batch has the given number of records.
func (s *fixture) produce(acks int16, timeoutMs int32, records int, partitions ...int32) *request {
	r := &request{}
	r.Done = func() { r.responses++ }
	r.Begin(acks, timeoutMs, len(partitions))
	for _, number := range partitions {
		b := record.NewBuilder(record.DefaultBatchOptions())
		for range records {
			b.Add(s.world.Now().UnixMilli(), nil, []byte("value"))
		}
		r.Stage(0, s.partition(number), b.Build(), s.world.Now().UnixMilli())
	}
	return r
}

func (s *fixture) send(requests ...*request) {
	c := s.manager.NewConnection()
	for _, r := range requests {
		c.Produce(&r.Produce)
	}
	c.Flush()
}

func (s *fixture) expect(r *request, responses int, codes ...kafka.ErrorCode) {
	s.t.Helper()
	if r.responses != responses {
		s.t.Fatalf("got %d responses, want %d", r.responses, responses)
	}
	for i, code := range codes {
		if r.Batches[i].Err != code {
			s.t.Errorf("batch %d: got %v, want %v", i, r.Batches[i].Err, code)
		}
	}
}

// fetch fetches partition 0 from an offset.
func (s *fixture) fetch(offset int64, wait time.Duration) (f *FetchRequest, answers *int) {
	answers = new(int)
	f = &FetchRequest{SessionEpoch: FinalEpoch, ByTopicID: true, MaxWait: wait, MinBytes: 1, MaxBytes: 1 << 20,
		Partitions: []FetchPartition{{ID: topicT, Number: 0, Epoch: -1, LastEpoch: -1, Offset: offset, MaxBytes: 1 << 20}}}
	s.manager.Fetch(f, func(*FetchResponse) { *answers++ })
	return f, answers
}

func TestAcksAllWaitsForDisk(t *testing.T) {
	s := newFixture(t, 2, []kafka.NodeID{1}, nil)
	all, one, none := s.produce(-1, 30_000, 3, 0, 1), s.produce(1, 30_000, 2, 0), s.produce(0, 0, 1, 0)
	s.send(all, one, none)
	s.expect(all, 0)
	s.expect(one, 1, kafka.None)
	s.expect(none, 1, kafka.None)
	if hw := s.partition(0).HighWatermark(); hw != 0 {
		t.Fatalf("the high watermark is %d before anything is on disk", hw)
	}
	s.world.Run(time.Second)
	s.expect(all, 1, kafka.None, kafka.None)
	if hw := s.partition(0).HighWatermark(); hw != 6 {
		t.Errorf("got high watermark %d, want 6", hw)
	}
}

func TestBatchesOfAConnectionStayInOrder(t *testing.T) {
	s := newFixture(t, 3, []kafka.NodeID{1}, nil)
	requests := []*request{s.produce(-1, 1000, 1, 2, 0), s.produce(-1, 1000, 2, 0, 2), s.produce(-1, 1000, 3, 2, 2, 1), s.produce(-1, 1000, 4, 0)}
	s.send(requests...)
	s.world.Run(time.Second)
	for i, want := range [][]int64{{0, 0}, {1, 1}, {3, 6, 0}, {3}} {
		s.expect(requests[i], 1)
		for j, base := range want {
			if b := &requests[i].Batches[j]; b.Err != kafka.None || b.BaseOffset != base {
				t.Errorf("batch %d of request %d: got offset %d (%v), want %d", j, i, b.BaseOffset, b.Err, base)
			}
		}
	}
}

func TestMinInsyncIsCappedAtReplicationFactor(t *testing.T) {
	two := func(s *Settings) { s.MinInsync = 2 }
	s := newFixture(t, 1, []kafka.NodeID{1}, two)
	r := s.produce(-1, 1000, 1, 0)
	s.send(r)
	s.world.Run(time.Second)
	s.expect(r, 1, kafka.None)

	s = newFixture(t, 1, []kafka.NodeID{1, 2}, two)
	all, one := s.produce(-1, 1000, 1, 0), s.produce(1, 1000, 1, 0)
	s.send(all, one)
	s.expect(all, 1, kafka.NotEnoughReplicas)
	s.expect(one, 1, kafka.None)
	s.world.Run(time.Second)
	if hw := s.partition(0).HighWatermark(); hw != 0 {
		t.Errorf("the high watermark is %d, although too few replicas have the records", hw)
	}
	s.apply(&metadata.PartitionChange{Topic: topicT, Partition: 0, ISR: []kafka.NodeID{1, 2}})
	all = s.produce(-1, 1000, 1, 0)
	s.send(all)
	s.world.Run(100 * time.Millisecond)
	s.expect(all, 0)
	s.replicate(0, 2)
	s.expect(all, 1, kafka.None)
}

func TestMemoryDurabilityWaitsUntilTheFollowerHasTheRecords(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, func(s *Settings) { s.Memory = true })
	s.apply(&metadata.PartitionChange{Topic: topicT, Partition: 0, ISR: []kafka.NodeID{1, 2}})
	r := s.produce(-1, 30_000, 1, 0)
	s.send(r)
	fetch := func(offset int64) {
		f := &FetchRequest{Follower: &Follower{ID: 2, Epoch: 7}, SessionEpoch: FinalEpoch, ByTopicID: true, MaxBytes: 1 << 20}
		f.Partitions = []FetchPartition{{ID: topicT, Epoch: -1, Offset: offset, LastEpoch: -1, MaxBytes: 1 << 20}}
		s.manager.Fetch(f, func(resp *FetchResponse) { resp.Results[0].Release() })
	}
	fetch(0)                         // the response may never arrive
	s.send(s.produce(1, 1000, 1, 0)) // makes the leader look at its followers again
	s.world.Run(100 * time.Millisecond)
	s.expect(r, 0)
	fetch(1)
	s.expect(r, 1, kafka.None)
}

func TestProduceTimesOut(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	s.settings.MinInsync = 2
	early := s.produce(-1, 1000, 1, 0)
	s.send(early) // the partition does not have the new setting yet
	s.manager.TopicByID(topicT).configure(s)
	s.world.Run(900 * time.Millisecond)
	s.expect(early, 0)
	s.world.Run(300 * time.Millisecond)
	s.expect(early, 1, kafka.RequestTimedOut)
	s.apply(&metadata.PartitionChange{Topic: topicT, Partition: 0, ISR: []kafka.NodeID{1, 2}})
	late := s.produce(-1, 1000, 1, 0)
	s.send(late)
	s.replicate(0, 2)
	s.expect(late, 1, kafka.None)
	s.expect(early, 1)
}

func TestFailedSyncFailsWaitingProducers(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	_, fetched := s.fetch(0, time.Hour)
	s.disk.Add(vfs.Rule{Op: "sync", Err: errors.New("the disk is gone")})
	r := s.produce(-1, 60_000, 1, 0)
	s.send(r)
	s.world.Run(time.Second)
	s.expect(r, 1, kafka.KafkaStorageError)
	if *fetched != 1 {
		t.Errorf("got %d responses to the parked fetch, want 1", *fetched)
	}
	s.disk.Clear()
	r = s.produce(1, 60_000, 1, 0)
	s.send(r)
	s.expect(r, 1, kafka.KafkaStorageError)
}

func TestParkedFetchWakesForNewRecords(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	f, answers := s.fetch(0, time.Hour)
	s.world.Run(time.Second)
	if *answers != 0 {
		t.Fatal("got a response without records")
	}
	s.send(s.produce(1, 1000, 1, 0))
	if *answers != 0 {
		t.Fatal("got a response before the record is on disk")
	}
	s.world.Run(time.Second)
	if *answers != 1 || len(f.response.Results) != 1 || f.response.Results[0].Records.Size == 0 {
		t.Fatalf("got %d responses: %+v", *answers, f.response.Results)
	}
	f.response.Results[0].Records.Release()
	if n := len(s.partition(0).parked.consumers); n != 0 {
		t.Errorf("%d fetches are still parked", n)
	}
}

func TestCancelledFetchIsAnsweredOnce(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	f, answers := s.fetch(0, time.Minute)
	f.Cancel()
	f.Cancel()
	s.send(s.produce(1, 1000, 1, 0))
	s.world.Run(2 * time.Minute)
	if *answers != 1 || len(s.partition(0).parked.consumers) != 0 {
		t.Errorf("got %d responses; %d fetches are parked", *answers, len(s.partition(0).parked.consumers))
	}
	_, answers = s.fetch(1, time.Minute)
	s.world.Run(2 * time.Minute)
	if *answers != 1 {
		t.Errorf("got %d responses after the timeout, want 1", *answers)
	}
}

func TestDeletingTopicCompletesWaitingRequests(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	p := s.partition(0)
	f, answers := s.fetch(0, time.Hour)
	r := s.produce(-1, 60_000, 1, 0)
	late := s.produce(-1, 60_000, 1, 0)
	s.send(r)
	s.apply(&metadata.RemoveTopic{ID: topicT})
	s.expect(r, 1)
	if *answers != 1 || f.response.Results[0].Error != kafka.UnknownTopicID {
		t.Errorf("got %d responses: %+v", *answers, f.response.Results)
	}
	s.send(late) // it was staged before the deletion
	s.expect(late, 1, kafka.UnknownTopicOrPartition)
	var result wire.FetchResult
	if p.read(&FetchRequest{}, &FetchPartition{Epoch: -1, LastEpoch: -1}, &result, 1, true); result.Error != kafka.UnknownTopicOrPartition {
		t.Errorf("reading a deleted partition: %v", result.Error)
	}
}

// A state machine must not be loaded from damaged records. The log goes offline, so that another replica can lead.
func TestMachineLogDetectsDamage(t *testing.T) {
	for name, position := range map[string]int64{"size of a batch": 8, "record": record.HeaderSize + 3} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t, 1, []kafka.NodeID{1}, nil)
			s.send(s.produce(1, 1000, 1, 0))
			second := s.partition(0).Log().Size()
			s.send(s.produce(1, 1000, 1, 0), s.produce(1, 1000, 1, 0))
			s.world.Run(time.Second)
			file, err := s.disk.Open("/logs/t-0/00000000000000000000.log")
			if err != nil {
				t.Fatal(err)
			}
			defer file.Release()
			if _, err := file.WriteAt([]byte{0xff}, second+position); err != nil {
				t.Fatal(err)
			}
			var visited []int64
			err = s.partition(0).MachineLog().Read(0, func(offset int64, _ []byte) error {
				visited = append(visited, offset)
				return nil
			})
			if err == nil || !s.partition(0).Log().Offline() || !slices.Equal(visited, []int64{0}) {
				t.Errorf("visited the batches at %v, error %v; the log is offline: %v", visited, err, s.partition(0).Log().Offline())
			}
		})
	}
}

func TestMachineLogReportsCommittedOffset(t *testing.T) {
	s := newFixture(t, 3, []kafka.NodeID{1}, func(s *Settings) { s.Memory = true })
	committed := map[int32]int64{}
	for _, number := range []int32{0, 1} {
		s.partition(number).MachineLog().OnCommitted(func(offset int64) { committed[number] = offset })
	}
	r := s.produce(-1, 1000, 5, 0, 1, 2)
	s.send(r)
	s.expect(r, 1, kafka.None, kafka.None, kafka.None)
	if committed[0] != 5 || committed[1] != 5 {
		t.Errorf("got committed offsets %v, want 5 for partitions 0 and 1", committed)
	}
}
