package diagnose

import (
	"strings"
	"testing"
	"time"
)

// healthy returns a snapshot of a healthy cluster: three nodes, a topic with four partitions, and a two-member consumer
// group that keeps up with the producers.
func healthy() *Snapshot {
	s := &Snapshot{Time: time.Date(2026, 12, 17, 7, 0, 0, 0, time.UTC), LagLimit: DefaultLagLimit}
	for id := range int32(3) {
		s.Nodes = append(s.Nodes, Node{ID: id, State: "serving", DiskTotal: 1e12, DiskFree: 5e11, Version: "1.0"})
	}
	s.Topics = []Topic{{Name: "payments", MinInSync: 2}}
	s.Groups = []Group{{Name: "billing", Members: []Member{{Name: "billing-1", Host: "10.0.0.1", Partitions: 2},
		{Name: "billing-2", Host: "10.0.0.2", Partitions: 2}}}}
	g := &s.Groups[0]
	for n := range int32(4) {
		s.Topics[0].Partitions = append(s.Topics[0].Partitions,
			Partition{Replicas: []int32{0, 1, 2}, InSync: []int32{0, 1, 2}, End: 1000, Size: 1e9})
		g.Positions = append(g.Positions, Position{Topic: "payments", Partition: n, Member: &g.Members[n%2],
			Committed: 990, End: 1000, Lag: 10, Waiting: 2 * time.Second, Written: 5, Read: 5})
	}
	return s
}

func text(p *Problem) string {
	all := string(p.Severity) + ": " + p.Sentence + ". " + p.Cause
	for _, e := range p.Evidence {
		all += " " + e.Text
	}
	for _, r := range p.Remedies {
		all += " " + r.Text + " " + r.Command + r.Link
	}
	return all
}

func check(t *testing.T, p *Problem, want []string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(text(p), part) {
			t.Errorf("%q is missing from:\n%s", part, text(p))
		}
	}
}

func TestHealthyClusterHasNoProblems(t *testing.T) {
	if s := healthy(); len(s.Problems())+len(s.Advice()) > 0 {
		t.Error(s.Problems(), s.Advice())
	}
}

func TestEachFailureIsOneProblem(t *testing.T) {
	inSync := func(s *Snapshot, ids ...int32) {
		for i := range s.Topics[0].Partitions {
			s.Topics[0].Partitions[i].InSync = ids
		}
	}
	for _, c := range []struct {
		change func(*Snapshot)
		want   []string
	}{
		{func(s *Snapshot) { s.Failure = "connection refused" }, []string{"critical: The cluster does not answer"}},
		{func(s *Snapshot) { s.Controller = Unknown }, []string{"critical: The cluster has no controller"}},
		{func(s *Snapshot) { s.Nodes[2].State = "fenced"; inSync(s, 0, 1) },
			[]string{"critical: Node 2 is down. 4 partitions have one replica fewer", "gregor cluster drain 2"}},
		{func(s *Snapshot) {
			s.Nodes[2].State = "fenced"
			s.Topics[0].Partitions[0] = Partition{Leader: Unknown, Replicas: []int32{2}}
			s.Topics[0].Partitions[1] = Partition{Replicas: []int32{0, 2}, InSync: []int32{0}}
		}, []string{"1 partition of payments can be neither read nor written. 1 partition of payments rejects writes"}},
		{func(s *Snapshot) { s.Topics[0].Partitions[1].Leader = Unknown }, []string{"critical: 1 partition has no leader"}},
		{func(s *Snapshot) { inSync(s, 0, 2) }, []string{"warning: Node 1 has 4 replicas out of sync"}},
		{func(s *Snapshot) { inSync(s, 0, 2); s.Topics[0].MinInSync = 3 }, []string{"critical: Node 1", "reject writes"}},
		{func(s *Snapshot) { s.Nodes[1].DiskError = "I/O error" }, []string{"critical: Node 1 has a failed disk"}},
		{func(s *Snapshot) { s.Nodes[1].DiskFree = 0 },
			[]string{"critical: Node 1 has a full disk", "payments, with 4 GB", "look for other files", "groups stop too"}},
		{func(s *Snapshot) { s.Nodes[1].DiskFree = 2e10 }, []string{"warning", "Only 20 GB of 1 TB are free"}},
		{func(s *Snapshot) { s.Nodes[1].DiskFree, s.Nodes[1].DiskFullAt = 2e11, s.Time.Add(5*time.Hour) },
			[]string{"Node 1 will have a full disk in 5 hours"}},
		{func(s *Snapshot) {
			s.Nodes[1].DiskFree, s.Nodes[1].DiskFullAt, s.Nodes[1].OthersFillDisk = 2e11, s.Time.Add(5*time.Hour), true
		}, []string{"outside the data directory"}},
		{func(s *Snapshot) { s.Nodes[0].CertificateExpires = s.Time.Add(72 * time.Hour) }, []string{"expires in 3 days"}},
		{func(s *Snapshot) { s.Nodes[0].CertificateExpires = s.Time }, []string{"critical", "expired certificate"}},
		{func(s *Snapshot) { s.Nodes[0].ClockAhead = -4 * time.Second }, []string{"Node 0 has a clock that is 4 s behind"}},
		{func(s *Snapshot) {
			tasks := []Task{{ID: 0, State: "RUNNING"}, {ID: 1, State: "FAILED", Trace: "refused\n\tat x"}}
			s.Connectors = []Connector{{Name: "sink", Tasks: tasks}}
		}, []string{"sink has a failed task. Task 1: refused. 1 other task has not failed."}},
		{func(s *Snapshot) {
			s.Connectors = []Connector{{Name: "sink", State: "RUNNING", Changed: s.Time.Add(-time.Minute)},
				{Name: "new", State: "RUNNING", Changed: s.Time}, {Name: "stopped", State: "STOPPED"},
				{Name: "fine", State: "RUNNING", Tasks: []Task{{ID: 0, State: "RUNNING"}}}}
		}, []string{"warning: sink has no running tasks"}},
		{func(s *Snapshot) {
			tasks := []Task{{ID: 0, State: "RUNNING"}, {ID: 1, State: "UNASSIGNED"}}
			s.Connectors = []Connector{{Name: "sink", State: "RUNNING", Tasks: tasks}, {Name: "new", State: "RUNNING", Tasks: tasks, Changed: s.Time}}
		}, []string{"warning: sink has 1 task that does not run", "Task 1 is unassigned"}},
		{func(s *Snapshot) {
			s.Connectors = []Connector{{Name: "sink", State: "RUNNING", Tasks: []Task{{State: "RESTARTING", Outage: "refused"}}}}
		}, []string{"warning: sink has 1 task that does not make progress", "Task 0: refused."}},
		{func(s *Snapshot) {
			s.Connectors = []Connector{{Name: "in", State: "RUNNING", Tasks: []Task{{State: "RUNNING", Warnings: []string{"QoS is 0"}}}}}
		}, []string{"warning: in may lose or change data", "QoS is 0."}},
		{func(s *Snapshot) {
			tasks := []Task{{State: "RUNNING", Critical: []string{strings.Repeat("long ", 120) + "set a=b"}}}
			s.Connectors = []Connector{{Name: "in", State: "RUNNING", Tasks: tasks}}
		}, []string{"critical: in is losing or overwriting data", "set a=b."}},
		{func(s *Snapshot) {
			s.Connectors = []Connector{{Name: "sink", State: "PAUSED", Ignored: []string{"mode has no effect: it is always exact"}}}
		}, []string{"warning: sink ignores 1 option", "The option mode has no effect: it is always exact."}},
		{func(s *Snapshot) { s.Transactions = []Transaction{{ID: "a'; rm x", Started: s.Time.Add(-time.Hour)}} },
			[]string{"open for 60 min", `gregor txn abort 'a'\''; rm x'`}},
	} {
		s := healthy()
		c.change(s)
		if problems := s.Problems(); len(problems) != 1 {
			t.Errorf("want one problem with %q, got %v", c.want, problems)
		} else {
			check(t, &problems[0], c.want)
		}
	}
}

func TestCausesOfLag(t *testing.T) {
	behind := func(p *Position, written, read float64) {
		p.Lag, p.Waiting, p.Written, p.Read = 10_000, 10*time.Minute, written, read
	}
	all := func(g *Group, written, read float64) {
		for i := range g.Positions {
			behind(&g.Positions[i], written, read)
		}
	}
	for _, c := range []struct {
		change func(*Snapshot, *Group)
		want   []string
	}{
		{func(s *Snapshot, g *Group) {
			all(g, 5, 0)
			g.Members = nil
			s.Events = []Event{{Time: s.Time, Subject: Subject{"group", "billing"}, Text: "billing-2 left"}}
		}, []string{"warning: billing is 10 min behind and falling further. No consumer is running", "billing-2 left."}},
		{func(_ *Snapshot, g *Group) { all(g, 0, 0); g.Members = nil }, []string{"info:", "40,000 records are waiting"}},
		{func(s *Snapshot, g *Group) { all(g, 5, 0); s.Topics[0].Partitions[0].Leader = Unknown },
			[]string{"info:", "partition 0 of payments, which has no leader"}},
		{func(s *Snapshot, g *Group) {
			behind(&g.Positions[3], 5, 0)
			s.Transactions = []Transaction{{ID: "tx", Started: s.Time.Add(-10 * time.Minute),
				Partitions: []PartitionID{{"payments", 3}}}}
		}, []string{"tx has had a transaction open in partition 3"}},
		{func(_ *Snapshot, g *Group) { all(g, 5, 4); g.Departures = 4 }, []string{"left 4 times", "max.poll.interval.ms"}},
		{func(_ *Snapshot, g *Group) { behind(&g.Positions[3], 5, 0); g.Positions[3].Stalled = 8 * time.Minute },
			[]string{"billing-2 is connected, but has committed nothing for 8 min", "/topics/payments/3/990", "--to 991"}},
		{func(_ *Snapshot, g *Group) { all(g, 5, 55) }, []string{"info:", "catching up", "about 3 min"}},
		{func(_ *Snapshot, g *Group) {
			behind(&g.Positions[3], 27, 11)
			g.Positions[3].HotKey, g.Positions[3].HotShare = "merchant-8841", 0.61
		}, []string{"Partition 3 gets 27 records/s, and its consumer reads 11 of them.", "61%", "merchant-8841"}},
		{func(_ *Snapshot, g *Group) { behind(&g.Positions[3], 5, 2.5) }, []string{"billing-2 reads 2.5", "10.0.0.2"}},
		{func(_ *Snapshot, g *Group) { all(g, 5, 4) }, []string{"2 members read 16 records/s, and 20", "up to 4 members"}},
		{func(_ *Snapshot, g *Group) { all(g, 5, 4); g.Members = make([]Member, 4) }, []string{"do not help", "-p 8"}},
		{func(_ *Snapshot, g *Group) { all(g, Unknown, Unknown); g.Positions[0].Lost = 7 },
			[]string{"10 min behind. It has 40,000 records to read", "deleted 7 records"}},
	} {
		s := healthy()
		c.change(s, &s.Groups[0])
		check(t, s.Lag(&s.Groups[0]), c.want)
	}
}

func TestAdvice(t *testing.T) {
	s := healthy()
	s.Topics[0].Partitions[0].Replicas, s.Topics[0].MinInSync, s.Nodes[2].Version = []int32{0}, 3, "1.1"
	check(t, &s.Problems()[0], []string{"warning: 1 topic has one replica", "gregor topic alter payments -r 3"})
	s.Nodes[1].State = "fenced"
	advice := s.Advice()
	for i, want := range []string{"1 topic has one replica", "1 topic needs all replicas", "They run 1.0 and 1.1"} {
		check(t, &advice[i], []string{want})
	}
}

func TestLagOfShareGroup(t *testing.T) {
	s := healthy()
	g := &s.Groups[0]
	g.Type, g.Positions = "share", g.Positions[:1]
	p := &g.Positions[0]
	p.Member, p.Lag, p.Waiting, p.Written = nil, 900, 5*time.Minute, 8
	check(t, s.Lag(g), []string{"2 workers finish 5 records/s, and 8 are written", "more workers than partitions"})
	p.Stalled = 5 * time.Minute
	check(t, s.Lag(g), []string{"No worker has finished offset 990 in partition 0 of payments", "/topics/payments/0/990"})
}

func TestPartitionWithoutCommitIsAProblemOnlyIfRecordsArrive(t *testing.T) {
	s := healthy()
	g := &s.Groups[0]
	p := &g.Positions[2]
	p.Committed, p.Lag, p.LagUpTo, p.Waiting = Unknown, 1000, true, time.Hour
	check(t, s.Lag(g), []string{"info: billing is up to 60 min behind", "up to 1,030 records", "no commit yet in partition 2"})
	p.Stalled = 3 * time.Minute
	check(t, s.Lag(g), []string{"warning:", "has never committed an offset for partition 2"})
}

func TestLagAtACursor(t *testing.T) {
	for _, c := range []struct {
		cursor  Cursor
		markers int64
		want    Amount
	}{
		{Cursor{Committed: 4, Start: 0, End: 10}, 2, Amount{N: 4}},
		{Cursor{Committed: 9, Start: 0, End: 10}, 1, Amount{}},
		{Cursor{Committed: 1, Start: 7, End: 10}, 0, Amount{N: 3}},
		{Cursor{Committed: 12, Start: 0, End: 10}, 0, Amount{}},
		{Cursor{Committed: Unknown, Start: 7, End: 10}, 0, Amount{N: 3, UpTo: true}},
		{Cursor{Committed: Unknown, Start: 10, End: 10}, 0, Amount{}},
		{Cursor{Committed: 4, Start: Unknown, End: Unknown}, 0, Amount{Unknown: true}},
		{Cursor{Committed: 4, End: 10, Share: true, Unfinished: 2}, 0, Amount{N: 2}},
		{Cursor{Committed: 4, End: 10, Share: true, Unfinished: 6}, 1, Amount{N: 5}},
		{Cursor{Committed: 4, End: 10, Share: true, Unfinished: 2}, 1, Amount{N: 2, UpTo: true}},
		{Cursor{Committed: 4, End: 10, Share: true, Unfinished: Unknown}, 0, Amount{N: 6, UpTo: true}},
	} {
		unread := Between(c.cursor.Unread())
		unread.N, unread.UpTo = unread.N-c.markers, false
		if got := c.cursor.Lag(unread); got != c.want {
			t.Errorf("%+v: got %+v, want %+v", c.cursor, got, c.want)
		}
	}
}

func TestNodeDownDoesNotSpeakOfHiddenTopics(t *testing.T) {
	s := healthy()
	s.Topics, s.Groups, s.Partial, s.Nodes[2].State = nil, nil, true, "fenced"
	check(t, &s.Problems()[0], []string{"None of the topics that you may see", "Topics that you may not see can be affected"})
}
