package group

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// trashScenario is a scenario whose topic t can be deleted into the trash.
type trashScenario struct {
	*scenario
	pool      *memory.Pool
	trashed   []kafka.TopicID
	restoring kafka.TopicID
	ends      []int64
}

func newTrashScenario(t *testing.T) *trashScenario {
	s := &trashScenario{scenario: newScenario(t), pool: memory.NewPool(1 << 30)}
	config := defaultConfig()
	config.Memory, config.Namesakes = s.pool, func(topic string) Namesakes {
		switch {
		case topic != "t" || len(s.trashed) == 0:
			return Namesakes{}
		case !s.restoring.IsZero():
			return Namesakes{s.trashed, s.restoring, len(s.trashed) > 1}
		}
		return Namesakes{s.trashed, s.topics.IDOf("t"), false}
	}
	s.service.Resign(0)
	s.service = NewService(s.world, config, s.topics, slog.New(slog.DiscardHandler))
	s.do("elect")
	return s
}

func (s *trashScenario) all(lines ...string) {
	for _, line := range lines {
		s.do(line)
	}
}

// discard deletes t into the trash, and returns its id.
func (s *trashScenario) discard(options string) kafka.TopicID {
	id := s.topics.IDOf("t")
	s.trashed = append(s.trashed, id)
	s.do("topic t 0 " + options)
	return id
}

// restore runs one round of a restore, which ends if the round covers the partition.
func (s *trashScenario) restore(from kafka.TopicID) (result wire.RestoredPositions) {
	to := from
	to[15] = s.topics.Incarnations["t"] + 1
	s.restoring = to
	running := func() bool { return !s.restoring.IsZero() }
	s.service.RestorePositions(Restore{Topic: "t", From: from, To: to, Ends: s.ends, Running: running}, func(r wire.RestoredPositions) { result = r })
	s.world.Run(time.Second)
	if len(result.Covered[kafka.GroupMetadataTopic]) == 1 {
		s.restoring = kafka.TopicID{}
		s.do("topic t 3")
	}
	return result
}

func (s *trashScenario) wantOffsets(want string) {
	s.t.Helper()
	s.output = nil
	if s.do("fetch all"); !slices.Equal(s.output, []string{"fetched g: NONE" + want}) {
		s.t.Errorf("got %q, want %q", s.output, want)
	}
}

func TestPositionsReturnFromTheTrash(t *testing.T) {
	s := newTrashScenario(t)
	s.all("commit - t/0:1 t/1:2 meta=m", "commit - group=h t/0:9")
	first := s.discard("")
	s.wantOffsets("")
	s.all("topic t 3", "commit - t/0:50 t/2:51")
	second := s.discard("")
	s.service.Resign(0)
	s.all("elect", "run 11m") // the groups expire
	if got := s.restore(first).Groups; !slices.Equal(got, []string{"g", "h"}) {
		t.Errorf("restored groups %v", got)
	}
	s.service.TopicsDeleted("t") // the news of the namesake's deletion may come late
	s.do("run 11m")
	s.wantOffsets(` t/0=1 epoch -1 "m" NONE t/1=2 epoch -1 "m" NONE`)
	s.discard("")
	s.restore(second)
	s.wantOffsets(` t/0=50 epoch -1 "" NONE t/2=51 epoch -1 "" NONE`)

	s.trashed = nil
	s.all("topic t 0", "run 11m")
	if used := s.pool.Used(); used != 0 {
		t.Errorf("%d bytes are in use after the trash was emptied", used)
	}
}

func TestRestoreWaitsForTheReadersOfASuccessor(t *testing.T) {
	for name, c := range map[string]struct{ own, giveUp []string }{
		"classic": {[]string{"join A v=3 topics=t", "run 4s", "sync A partitions=A:t/0"},
			[]string{"join A v=3 topics=t", "run 1s", "sync A partitions=A:u/0"}},
		"consumer": {[]string{"beat C epoch=0 topics=t"}, []string{"beat C", "run 1100ms", "beat C", "beat C owned="}},
	} {
		s := newTrashScenario(t)
		s.do("commit - t/0:1")
		first := s.discard("")
		s.do("topic t 3")
		s.all(c.own...)
		s.discard("")
		if pending := s.restore(first).Pending; len(pending) != 1 {
			t.Errorf("%s: the restore waits for %q; %q", name, pending, s.output)
		}
		if s.output = nil; name == "classic" {
			if s.do("heartbeat A"); !strings.Contains(fmt.Sprint(s.output), "REBALANCE_IN_PROGRESS") {
				t.Errorf("the group does not rebalance: %q", s.output)
			}
			s.output = nil
			if s.do("commit A t/0:0"); !slices.Equal(s.output, []string{"committed: t/0 REBALANCE_IN_PROGRESS"}) {
				t.Errorf("the member is not told to join again: %q", s.output)
			}
		}
		s.all(c.giveUp...)
		if result := s.restore(first); result.Pending != nil || len(result.Groups) != 1 {
			t.Errorf("%s: got %+v; %q", name, result, s.output)
		}
		if s.output = nil; name == "classic" {
			if s.all("run 1s", "heartbeat A"); !strings.Contains(fmt.Sprint(s.output), "REBALANCE_IN_PROGRESS") {
				t.Errorf("the group does not assign the restored topic: %q", s.output)
			}
		}
	}
}

func TestRestoreFencesTheReadersThatKeepASuccessor(t *testing.T) {
	for name, own := range map[string][]string{
		"classic":  {"join A v=3 topics=t session=45000 rebalance=300000", "run 4s", "sync A partitions=A:t/0"},
		"consumer": {"beat A epoch=0 topics=t"},
	} {
		s := newTrashScenario(t)
		s.do("commit - t/0:1")
		first := s.discard("")
		s.do("topic t 3")
		s.all(own...)
		s.discard("")
		seconds := 0
		for seconds < 60 && s.restore(first).Pending != nil {
			seconds++
		}
		if seconds < 5 || seconds > 8 {
			t.Errorf("%s: the restore has waited for %d s", name, seconds)
		}
		s.do("elect")
		s.output = nil
		if s.do("commit A t/0:50"); !slices.Equal(s.output, []string{"committed: t/0 UNKNOWN_MEMBER_ID"}) {
			t.Errorf("%s: the member is not fenced: %q", name, s.output)
		}
		s.wantOffsets(` t/0=1 epoch -1 "" NONE`)
	}
}

func TestPositionsAreNotBeyondAPartialRestore(t *testing.T) {
	s := newTrashScenario(t)
	s.do("commit - t/0:6 t/1:6")
	s.ends = []int64{10, 0, 10}
	s.restore(s.discard(""))
	s.wantOffsets(` t/0=6 epoch -1 "" NONE t/1=0 epoch -1 "" NONE`)
}

func TestLateRestoreOfPositionsKeepsNewCommits(t *testing.T) {
	s := newTrashScenario(t)
	s.do("commit - t/0:1")
	id := s.discard("")
	s.restore(id)
	s.do("commit - t/0:2")
	late := Restore{From: id, To: s.topics.IDOf("t"), Running: func() bool { return false }}
	s.service.RestorePositions(late, func(wire.RestoredPositions) {})
	s.do("run 1s")
	s.wantOffsets(` t/0=2 epoch 7 "" NONE`)
}

func TestPositionsAreSavedAfterAMissedDeletion(t *testing.T) {
	for _, commit := range []string{"commit - t/0:50", "commit - t/0:50 v=2 retention=86400000"} {
		s := newTrashScenario(t)
		s.all("commit - t/0:1 t/1:2", "commit - group=h t/0:3")
		id := s.discard("quiet=1")
		s.all("topic t 3", commit, "elect")
		s.output = nil
		s.do("fetch t/1 groups=g,h")
		s.do("fetch all groups=h")
		if want := []string{`fetched g: NONE t/1=-1 epoch -1 "" NONE`, `fetched h: NONE t/1=-1 epoch -1 "" NONE`, "fetched h: NONE"}; !slices.Equal(s.output, want) {
			t.Errorf("%s: the namesake has %q", commit, s.output)
		}
		namesake := s.discard("quiet=1")
		s.restore(id)
		s.wantOffsets(` t/0=1 epoch -1 "" NONE t/1=2 epoch -1 "" NONE`)
		s.discard("")
		s.restore(namesake)
		s.wantOffsets(` t/0=50 epoch -1 "" NONE`)
	}
}

func TestSavedPositionsFollowTheirTransaction(t *testing.T) {
	for outcome, want := range map[string]string{
		"commit": ` t/0=10 epoch -1 "" NONE t/1=12 epoch -1 "" NONE t/2=13 epoch -1 "" NONE`,
		"abort":  ` t/0=1 epoch -1 "" NONE t/1=12 epoch -1 "" NONE`,
	} {
		s := newTrashScenario(t)
		s.all("commit - t/0:1", "txn-commit - t/0:10 t/1:11 t/2:13", "commit - t/1:12")
		id := s.discard("")
		s.wantOffsets("")
		s.do("elect")
		if result := s.restore(id); len(result.Pending) != 1 || len(result.Covered) != 0 {
			t.Errorf("during the transaction: %+v", result)
		}
		s.do("marker " + outcome)
		s.restore(id)
		s.wantOffsets(want)
	}
}
