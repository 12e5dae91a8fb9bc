package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// reportDisks sends a heartbeat for each letter, beginning with broker 1, and returns the brokers that are fenced. The disk is
// fast, slow, hung or on probation. A dash sends none.
func (c *cluster) reportDisks(states string) string {
	fenced := []kafka.NodeID{}
	for i, state := range states {
		h := Heartbeat{Broker: kafka.NodeID(i + 1), Disks: DiskReport{Slow: state != 'f'}}
		switch state {
		case '-':
			continue
		case 'h':
			h.Disks.Hung = []wire.HungDisk{{Node: int32(h.Broker), WaitedMs: 5000}}
		case 'p':
			h.Disks.Hung = []wire.HungDisk{{Node: int32(h.Broker)}}
		}
		if reply, _ := c.heartbeat(h); reply.Fenced {
			fenced = append(fenced, h.Broker)
		}
	}
	return fmt.Sprint(fenced)
}

func TestBrokerWithAHungDiskIsFencedUnlessMostDisksAreSlow(t *testing.T) {
	for name, steps := range map[string][][2]string{
		"one disk":              {{"sff", "[]"}, {"hff", "[1]"}, {"pff", "[1]"}, {"fff", "[]"}},
		"all disks":             {{"sss", "[]"}, {"hss", "[]"}, {"hhh", "[]"}, {"ppp", "[]"}, {"ffp", "[]"}},
		"most disks":            {{"ssf", "[]"}, {"hhf", "[]"}},
		"the others follow":     {{"hff", "[1]"}, {"pss", "[1]"}, {"pss", "[]"}},
		"the others are silent": {{"---", "[]"}, {"---", "[]"}, {"h--", "[]"}},
	} {
		c := newCluster(t, 3)
		for _, step := range steps {
			if fenced := c.reportDisks(step[0]); fenced != step[1] {
				t.Errorf("%s: after %s, the fenced brokers are %s; want %s", name, step[0], fenced, step[1])
			}
			c.world.Run(reportLifetime * 3 / 4)
		}
	}
}

func TestNewControllerKeepsAHungBrokerOut(t *testing.T) {
	c := newCluster(t, 3)
	c.reportDisks("hff")
	c.Lead(2, c.log)
	c.settle()
	if fenced := c.reportDisks("h--"); fenced != "[1]" || len(c.HungDisks()) != 1 {
		t.Errorf("the fenced brokers are %s, and the hung disks %v", fenced, c.HungDisks())
	}
	c.world.Run(2 * reportLifetime)
	if c.reportDisks("-ff"); c.HungDisks() != nil {
		t.Errorf("a broker that is down has the hung disks %v", c.HungDisks())
	}
}

func TestSessionsDoNotExpireWhileACommitStalls(t *testing.T) {
	c := newCluster(t, 3)
	c.log.held = true
	c.create(topic("t", 1, 1))
	c.reportDisks("fff")
	c.Suspect(1) // it has given up on the response, and closed the connection
	c.world.Run(time.Minute)
	c.reportDisks("f--")
	c.log.held = false
	c.log.commit()
	c.world.Run(time.Second)
	for b := range c.image().Brokers {
		if b.Fenced {
			t.Errorf("broker %d is fenced", b.ID)
		}
	}
}

func TestSuspectGetsItsTimeAfterAStalledResponse(t *testing.T) {
	c := newCluster(t, 3)
	c.log.held = true
	c.create(topic("t", 1, 1))
	c.reportDisks("fff")
	c.Suspect(1)
	c.world.Run(suspectTimeout * 3 / 4)
	c.log.held = false
	c.log.commit()
	if c.world.Run(suspectTimeout / 2); c.image().Broker(1).Fenced {
		t.Fatal("the broker was fenced before it could send another heartbeat")
	}
	if c.world.Run(2 * maxSuspectTimeout); !c.image().Broker(1).Fenced {
		t.Fatal("the silent broker was not fenced")
	}
}
