package group

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func defaultConfig() Config { return ConfigFrom(config.Layers{}, grouptest.Defaults{}) }

func TestPartitionForMatchesKafka(t *testing.T) {
	for id, want := range map[string]int32{ // from java.lang.String.hashCode
		"":                   0,
		"hello":              99162322 % 50,
		"polygenelubricants": 0, // hashes to math.MinInt32, whose absolute value is 0 in Kafka
		"Aa":                 2112 % 50,
		"BB":                 2112 % 50,
		"\U0001F600":         1772899 % 50, // two UTF-16 units: 0xD83D * 31 + 0xDE00
	} {
		if got := NewService(sim.New(1), defaultConfig(), grouptest.FixedTopics(0), slog.New(slog.DiscardHandler)).PartitionFor(id); got != want {
			t.Errorf("%q belongs to partition %d, want %d", id, got, want)
		}
	}
}

func TestOffsetFetchForGroupsInSeveralPartitions(t *testing.T) {
	world := sim.New(3)
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(4), slog.New(slog.DiscardHandler))
	for n := range int32(3) { // another node leads partition 3
		s.Elect(n, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(time.Millisecond, f) }})
	}
	world.Run(time.Second)
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 8
	for i := range 20 {
		id := fmt.Sprint("group-", i)
		commit(s, id, 0, int64(i), func(kafka.ErrorCode) {})
		group := kmsg.NewOffsetFetchRequestGroup()
		group.Group = id
		req.Groups = append(req.Groups, group)
	}
	world.Run(time.Second)
	var resp *kmsg.OffsetFetchResponse
	s.OffsetFetch(req, nil, func(r *kmsg.OffsetFetchResponse) { resp = r })
	world.Run(time.Second)
	elsewhere := 0
	for i, g := range resp.Groups {
		switch {
		case g.Group != fmt.Sprint("group-", i):
			t.Fatalf("answer %d is for %s", i, g.Group)
		case s.PartitionFor(g.Group) == 3:
			elsewhere++
			if kafka.ErrorCode(g.ErrorCode) != kafka.NotCoordinator {
				t.Fatalf("%s: %v", g.Group, kafka.ErrorCode(g.ErrorCode))
			}
		case g.Topics[0].Partitions[0].Offset != int64(i):
			t.Fatalf("%s: %+v", g.Group, g.Topics)
		}
	}
	seen := 0
	s.Offsets(func(string, kafka.TopicPartition, int64) { seen++ })
	if elsewhere == 0 || elsewhere == 20 || seen != 20-elsewhere {
		t.Fatalf("%d groups elsewhere, %d offsets here", elsewhere, seen)
	}
}

func TestOnlyHeartbeatsSucceedWhileLoading(t *testing.T) {
	world := sim.New(4)
	log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }}
	for range 4 { // enough data that requests arrive while the coordinator is still loading
		builder := record.NewBuilder(record.DefaultBatchOptions())
		builder.Add(1, []byte{0, 99}, make([]byte, 1<<20))
		if _, err := log.Append(1, builder.Build()); err != nil {
			t.Fatal(err)
		}
	}
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	codes := map[string]kafka.ErrorCode{}
	ask := func() {
		s.Heartbeat(&kmsg.HeartbeatRequest{Group: "g"}, func(r *kmsg.HeartbeatResponse) {
			codes["heartbeat"] = kafka.ErrorCode(r.ErrorCode)
		})
		s.ListGroups(&kmsg.ListGroupsRequest{}, func(r *kmsg.ListGroupsResponse) { codes["list"] = kafka.ErrorCode(r.ErrorCode) })
		commit(s, "g", 0, 1, func(code kafka.ErrorCode) { codes["commit"] = code })
		world.Run(time.Second)
	}
	ask()
	if loading := kafka.CoordinatorLoadInProgress; codes["heartbeat"] != kafka.None || codes["list"] != loading || codes["commit"] != loading {
		t.Fatalf("while loading: %v", codes)
	}
	ask()
	if codes["heartbeat"] != kafka.UnknownMemberID || codes["list"] != kafka.None || codes["commit"] != kafka.None {
		t.Fatalf("after loading: %v", codes)
	}
}

func TestRequestsFailIfTheLogDoesNotCommit(t *testing.T) {
	world := sim.New(1)
	log := &grouptest.Log{Epoch: 1, Held: true, Later: func(f func()) { world.Schedule(0, f) }}
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	world.Run(time.Second)
	var answers []string
	add := func(name string) func(kafka.ErrorCode) {
		return func(code kafka.ErrorCode) { answers = append(answers, name+"="+code.Error()) }
	}
	commit(s, "a", 0, 1, add("first"))
	world.Run(2 * time.Second)
	commit(s, "b", 0, 1, add("second"))
	s.Heartbeat(&kmsg.HeartbeatRequest{Group: "c"}, func(r *kmsg.HeartbeatResponse) { add("heartbeat")(kafka.ErrorCode(r.ErrorCode)) })
	world.Run(2900 * time.Millisecond)
	expect := func(want string) {
		t.Helper()
		if got := strings.Join(answers, " "); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	expect("heartbeat=UNKNOWN_MEMBER_ID")
	world.Run(200 * time.Millisecond)
	expect("heartbeat=UNKNOWN_MEMBER_ID first=COORDINATOR_NOT_AVAILABLE")
	log.Held = false
	log.Commit()
	world.Run(time.Second)
	expect("heartbeat=UNKNOWN_MEMBER_ID first=COORDINATOR_NOT_AVAILABLE second=NONE")
}

func TestReplayIgnoresUnknownAndInvalidRecords(t *testing.T) {
	world := sim.New(5)
	log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }}
	for _, r := range []member.Record{
		{Key: []byte{0, 3, 1, 2}, Value: []byte{1}}, {Key: []byte{0}}, {Key: nil}, {Key: []byte{0, 2}, Value: []byte{1}},
		{Key: []byte{0, 1, 0, 9}}, {Key: member.Key(2, "g"), Value: []byte{0, 3, 0}}, {Key: member.Key(2, "h"), Value: []byte{}},
		{Key: offsetKey("g", kafka.TopicPartition{Topic: "t"}), Value: []byte{9}},
		offsetRecord("kept", kafka.TopicPartition{Topic: "t"}, offset{offset: 5}),
	} {
		builder := record.NewBuilder(record.DefaultBatchOptions())
		builder.Add(1, r.Key, r.Value)
		if _, err := log.Append(1, builder.Build()); err != nil {
			t.Fatal(err)
		}
	}
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	world.Run(time.Second)
	var groups []string
	s.ListGroups(&kmsg.ListGroupsRequest{}, func(r *kmsg.ListGroupsResponse) {
		for _, g := range r.Groups {
			groups = append(groups, g.Group)
		}
	})
	world.Run(time.Second)
	if !slices.Equal(groups, []string{"kept"}) {
		t.Fatalf("groups %q", groups)
	}
}

// Very old consumers commit offsets with an empty group id. As in Kafka, such a group can be described and deleted.
func TestEmptyGroupID(t *testing.T) {
	world := sim.New(6)
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }})
	var answers []string
	add := func(name string, code int16, text string) {
		answers = append(answers, strings.TrimSpace(name+" "+kafka.ErrorCode(code).Error()+" "+text))
	}
	describe := func() {
		s.DescribeGroups(&kmsg.DescribeGroupsRequest{Version: 6, Groups: []string{""}}, func(r *kmsg.DescribeGroupsResponse) {
			add("describe", r.Groups[0].ErrorCode, r.Groups[0].State)
		})
		world.Run(time.Second)
	}
	world.Run(time.Second)
	commit(s, "", 0, 1, func(code kafka.ErrorCode) { add("commit", code.Code(), "") })
	describe()
	s.DeleteGroups(&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{""}}, func(r *kmsg.DeleteGroupsResponse) {
		add("delete", r.Groups[0].ErrorCode, "")
	})
	describe()
	if got := strings.Join(answers, ", "); got != "commit NONE, describe NONE Empty, delete NONE, describe GROUP_ID_NOT_FOUND Dead" {
		t.Fatal(got)
	}
}

func commit(s *Service, group string, partition int32, at int64, reply func(kafka.ErrorCode)) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 9, group, -1
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = "t"
	rp := kmsg.NewOffsetCommitRequestTopicPartition()
	rp.Partition, rp.Offset = partition, at
	topic.Partitions = append(topic.Partitions, rp)
	req.Topics = append(req.Topics, topic)
	s.OffsetCommit(req, func(resp *kmsg.OffsetCommitResponse) {
		reply(kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode))
	})
}

// All members of a classic group are stored in one record. That record must fit into a batch, and a new coordinator
// must be able to load it. Otherwise, the members would rejoin forever.
func TestLargeClassicGroupIsStored(t *testing.T) {
	s := newScenario(t)
	s.log.MaxBytes = 1 << 20
	members := []string{"A", "B", "C"}
	for _, name := range members {
		s.do("join " + name + " v=3 meta=" + strings.Repeat(name, 1_000_000))
	}
	s.do("run 10s")
	for _, name := range members {
		s.output = nil
		s.do("sync " + name + " assign=A:1,B:2,C:3")
	}
	if want := `C synced: NONE consumer range "3"`; !slices.Contains(s.output, want) {
		t.Fatalf("got %.200q, want %q", s.output, want)
	}
	s.do("elect")
	s.output = nil
	s.do("heartbeat B")
	if want := "B: NONE"; !slices.Contains(s.output, want) {
		t.Errorf("after an election, got %q, want %q", s.output, want)
	}
}

// The coordinator deletes the offsets of a deleted topic in several steps. Between the steps, clients may commit
// offsets for a new topic with the same name.
func TestOffsetsOfRecreatedTopicAreKept(t *testing.T) {
	world := sim.New(1)
	log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(time.Millisecond, f) }}
	s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	world.Run(time.Second)
	last := ""
	for i := range 2*maxTombstones + 1 {
		last = fmt.Sprintf("group-%04d", i)
		commit(s, last, 0, 1, func(kafka.ErrorCode) {})
	}
	world.Run(time.Second)
	s.Led()[0].DecideLoaded(func(m *Machine, d *decision) {
		commit(s, last, 0, 7, func(kafka.ErrorCode) {}) // runs after this decision
		m.topicsDeleted(d, []string{"t"})
	})
	world.Run(time.Second)
	var left []string
	s.Offsets(func(group string, tp kafka.TopicPartition, offset int64) {
		left = append(left, fmt.Sprint(group, " ", tp, " ", offset))
	})
	if want := last + " t-0 7"; len(left) != 1 || left[0] != want {
		t.Errorf("%d offsets are left, the first is %s; want only %s", len(left), left[:min(1, len(left))], want)
	}
}

// TestOffsetFetchReturnsCommittedOffsets runs clients that commit and read at random, while the coordinator changes and
// the log stalls or loses uncommitted records. A model tracks the allowed results of a read: the last acknowledged
// commit, or a later one whose outcome is unknown. After a value has been read, older ones are no longer allowed.
func TestOffsetFetchReturnsCommittedOffsets(t *testing.T) {
	for seed := range uint64(30) {
		world := sim.New(seed)
		rng := rand.New(rand.NewPCG(seed, 7))
		log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(time.Duration(rng.IntN(20))*time.Millisecond, f) }}
		s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		possible := [8][]int64{} // what a read may return, starting with the last value acknowledged or read, or -1
		for i := range possible {
			possible[i] = []int64{-1}
		}
		asked, answered := 0, 0
		for op := range 400 {
			n := int32(rng.IntN(8))
			switch at := int64(op); rng.IntN(12) {
			case 0:
				log.Depose()
				s.Elect(0, log.Epoch, log)
			case 1:
				log.Held = !log.Held
				log.Commit()
			case 2:
				log.Refuse = kafka.MessageTooLarge
			case 3:
				world.Run(time.Duration(rng.IntN(50)) * time.Millisecond)
			case 4, 5, 6, 7:
				asked++
				possible[n] = append(possible[n], at)
				commit(s, "g", n, at, func(code kafka.ErrorCode) {
					answered++
					i := slices.Index(possible[n], at)
					if code == kafka.None && i >= 0 { // older values are no longer possible
						possible[n] = possible[n][i:]
					} else if i >= 0 && (code == kafka.InvalidCommitOffsetSize || code == kafka.CoordinatorLoadInProgress) {
						possible[n] = slices.Delete(possible[n], i, i+1) // it was not written
					}
				})
			default:
				asked++
				allowed := slices.Clone(possible[n]) // the possible values when the read starts
				read(s, n, func(got int64, code kafka.ErrorCode) {
					answered++
					if code == kafka.None && !slices.Contains(allowed, got) && !slices.Contains(possible[n], got) {
						t.Fatalf("seed %d: read %d of partition %d, allowed %v", seed, got, n, allowed)
					}
					if i := slices.Index(possible[n], got); code == kafka.None && i >= 0 {
						possible[n] = possible[n][i:]
					}
				})
			}
		}
		log.Held = false
		log.Commit()
		world.Run(10 * time.Second)
		if asked != answered {
			t.Fatalf("seed %d: %d requests, %d answers", seed, asked, answered)
		}
	}
}

func read(s *Service, partition int32, reply func(int64, kafka.ErrorCode)) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 7
	req.Group = "g"
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic, topic.Partitions = "t", []int32{partition}
	req.Topics = append(req.Topics, topic)
	s.OffsetFetch(req, nil, func(resp *kmsg.OffsetFetchResponse) {
		if resp.ErrorCode != 0 {
			reply(0, kafka.ErrorCode(resp.ErrorCode))
			return
		}
		reply(resp.Topics[0].Partitions[0].Offset, kafka.None)
	})
}

// TestConcurrentClients uses real goroutines instead of the simulator, so that the race detector can find bugs: members
// join, sync and leave while the coordinator changes. Each request must be answered once.
func TestConcurrentClients(t *testing.T) {
	config := defaultConfig()
	config.Consumer.Classic.InitialRebalanceDelay = time.Millisecond
	s := NewService(loop.Real(), config, grouptest.FixedTopics(4), slog.New(slog.DiscardHandler))
	logs := make([]*grouptest.Log, 4)
	for n := range logs {
		logs[n] = &grouptest.Log{Epoch: 1, Later: func(f func()) { go f() }}
		s.Elect(int32(n), 1, logs[n])
	}
	var asked, answered atomic.Int64
	var clients sync.WaitGroup
	for client := range 12 {
		clients.Go(func() {
			c := &realClient{service: s, group: fmt.Sprint("g", client%5), asked: &asked, answered: &answered}
			for range 40 {
				c.run()
			}
		})
	}
	clients.Go(func() { // metrics read the offsets concurrently, too
		for range 20_000 {
			s.Offsets(func(string, kafka.TopicPartition, int64) {})
		}
	})
	for round := range 20 {
		time.Sleep(5 * time.Millisecond)
		n := round % 4
		logs[n].Mu.Lock()
		logs[n].Epoch++
		epoch := logs[n].Epoch
		logs[n].Mu.Unlock()
		if round%3 == 0 {
			s.Resign(int32(n))
		}
		s.Elect(int32(n), epoch, logs[n])
	}
	clients.Wait()
	for n := range logs {
		s.Resign(int32(n))
	}
	for end := time.Now().Add(time.Minute); asked.Load() != answered.Load() && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if asked.Load() != answered.Load() {
		t.Fatalf("%d requests, %d answers", asked.Load(), answered.Load())
	}
}

// realClient is a consumer that does not wait long for responses.
type realClient struct {
	service         *Service
	group           string
	id              string
	generation      int32
	asked, answered *atomic.Int64
}

// ask sends a request and waits briefly for the response. It also counts late and duplicate responses.
func (c *realClient) ask(send func(done func())) {
	c.asked.Add(1)
	got := make(chan struct{}, 2)
	send(func() {
		c.answered.Add(1)
		got <- struct{}{}
	})
	select {
	case <-got:
	case <-time.After(20 * time.Millisecond):
	}
}

func (c *realClient) run() {
	var mu sync.Mutex // a response may come after ask has returned
	id, generation, leads := c.id, c.generation, false
	c.ask(func(done func()) {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version, req.Group, req.MemberID, req.ProtocolType = 3, c.group, id, "x"
		req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 6000, 10
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name = "p"
		req.Protocols = append(req.Protocols, p)
		c.service.JoinGroup(member.Client{ID: "c"}, req, func(resp *kmsg.JoinGroupResponse) {
			mu.Lock()
			id, generation, leads = resp.MemberID, resp.Generation, resp.LeaderID == resp.MemberID
			if kafka.ErrorCode(resp.ErrorCode) == kafka.UnknownMemberID {
				id = ""
			}
			mu.Unlock()
			done()
		})
	})
	mu.Lock()
	c.id, c.generation = id, generation
	assign := leads
	mu.Unlock()
	c.ask(func(done func()) {
		req := kmsg.NewPtrSyncGroupRequest()
		req.Version, req.Group, req.MemberID, req.Generation = 4, c.group, c.id, c.generation
		if assign {
			a := kmsg.NewSyncGroupRequestGroupAssignment()
			a.MemberID, a.MemberAssignment = c.id, []byte("x")
			req.GroupAssignment = append(req.GroupAssignment, a)
		}
		c.service.SyncGroup(req, func(*kmsg.SyncGroupResponse) { done() })
	})
	c.ask(func(done func()) { commit(c.service, c.group+"-simple", 1, 2, func(kafka.ErrorCode) { done() }) })
	c.ask(func(done func()) {
		c.service.ListGroups(&kmsg.ListGroupsRequest{}, func(*kmsg.ListGroupsResponse) { done() })
	})
	if c.generation%7 == 3 {
		c.ask(func(done func()) {
			req := kmsg.NewPtrLeaveGroupRequest()
			req.Version, req.Group, req.MemberID = 2, c.group, c.id
			c.service.LeaveGroup(req, func(*kmsg.LeaveGroupResponse) { done() })
		})
	}
}

// TestOffsetsCanStayForever sets the largest retention that Kafka accepts.
func TestOffsetsCanStayForever(t *testing.T) {
	static := config.Static{"offsets.retention.minutes": "2147483647"}
	if got := ConfigFrom(config.Layers{Static: static.Layer()}, grouptest.Defaults{}).OffsetsRetention; got < 50*365*24*time.Hour {
		t.Errorf("offsets expire after %v", got)
	}
}
