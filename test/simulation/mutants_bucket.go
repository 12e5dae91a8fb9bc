package simulation

import (
	"bytes"
	"encoding/json"
	"io"
	"path"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// editUpload changes a request if it commits an object.
func (p *process) editUpload(request kmsg.Request, edit func(*process, *metadata.TierChange)) {
	var c metadata.TierChange
	if r, ok := request.(*wire.ServiceRequest); ok && r.Call == wire.ChangeTier && json.Unmarshal(r.Body, &c) == nil && c.Add != nil {
		edit(p, &c)
		r.Body = wire.NewServiceRequest(r.Call, c).Body
	}
}

// overtake restarts a leader, and delivers its commit once a sweep has deleted the object. The partition's other
// uploads fail meanwhile.
func (p *process) overtake(r *wire.ServiceRequest) {
	var c metadata.TierChange
	s := p.sim
	if json.Unmarshal(r.Body, &c) != nil || c.Add == nil || s.corrupted != nil || s.replacing != nil || s.store.refused != "" {
		return
	}
	name := s.latestImage().ClusterID() + "/" + tier.Name(c.Partition, *c.Add)
	s.store.refused = path.Dir(name)
	var deliver func()
	deliver = func() {
		via := s.anyHost()
		if len(s.store.Names(name)) > 0 || !via.serves() {
			s.after(100*ms, deliver)
			return
		}
		s.store.refused = ""
		for _, to := range via.seeds() {
			via.process.send(to, peer.Control, wire.NewServiceRequest(r.Call, c), func(kmsg.Response, error) {})
		}
	}
	s.after(0, p.host.restart)
	deliver()
}

func passAsCurrent(p *process, c *metadata.TierChange) {
	image := p.sim.latestImage()
	if now := image.TopicByID(c.Partition.Topic).Partition(c.Partition.Partition); now != nil && now.LeaderEpoch != c.Epoch {
		c.Epoch, c.Version = now.LeaderEpoch, image.Tier(c.Partition).Version
	}
}

func releaseAtOnce(p *process, c *metadata.TierChange) {
	if own := p.node.Replicas.TopicByID(c.Partition.Topic).Partition(c.Partition.Partition); own != nil {
		_ = own.Release(c.Epoch, c.Add.End, false) // a failed disk only hides the bug
	}
}

// skipPause makes the other nodes end their pauses at once, and hides that from the controller's node.
func skipPause(request kmsg.Request, answered func(kmsg.Response, error)) func(kmsg.Response, error) {
	if r, ok := request.(*wire.ServiceRequest); ok && r.Call == wire.PauseWatermarks {
		r.Body = bytes.Replace(r.Body, []byte(`"Limit"`), []byte(`"Ignored"`), 1)
	}
	return func(response kmsg.Response, err error) {
		if r, ok := response.(*wire.ServiceResponse); ok {
			r.Body = bytes.Replace(r.Body, []byte(`"Early":true`), []byte(`"Early":false`), 1)
		}
		answered(response, err)
	}
}

// backUpOften asks for several cuts, and disturbs nothing, so that many transactions run during them.
func (i *injector) backUpOften() {
	s := i.sim
	for range 3 {
		s.after(s.between(0, 2000*ms), func() {
			if !s.healing {
				s.archivist.command(wire.BackupCommand{Action: wire.BackUpNow, Ticket: s.rand.Uint64()}, func() {})
			}
		})
	}
}

// unguarded keeps the markers and probes of an older copy in a store of their own, so that the copy sees no other owner.
type unguarded struct {
	bucket.Store
	markers bucket.Store
}

func (u unguarded) storeOf(name string) bucket.Store {
	if strings.HasPrefix(name, "clusters/") || strings.Contains(name, "/probes/") {
		return u.markers
	}
	return u.Store
}

func (u unguarded) Put(name string, size int64, body io.Reader) error {
	return u.storeOf(name).Put(name, size, body)
}

func (u unguarded) Get(name string, offset, length int64) (io.ReadCloser, error) {
	return u.storeOf(name).Get(name, offset, length)
}

func (u unguarded) List(dir, page string) ([]string, string, error) {
	return u.storeOf(dir).List(dir, page)
}

func (u unguarded) Delete(name string) error { return u.storeOf(name).Delete(name) }
