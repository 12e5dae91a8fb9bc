package agreement

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// inForce has the broker configs in which another node's value outweighs this node's.
type inForce struct {
	image  *metadata.Image
	known  *knowledge
	values settings
}

// InForce returns this node's static configs, but with the values that keep the most where the nodes differ. That is what a
// topic's description, a link and a backup must show. With this node's own value, a copy would delete what the cluster keeps.
func (s *Service) InForce(image *metadata.Image) config.Layer {
	f, known := s.inForce.Load(), s.known.Load()
	if f == nil || f.image != image || f.known != known {
		f = &inForce{image, known, s.outweighing(image, known)}
		s.inForce.Store(f)
	}
	return func(key string) (string, bool) {
		value, ok := f.values[key]
		if !ok {
			value, ok = s.Static[key]
		}
		return value, ok
	}
}

func (s *Service) outweighing(image *metadata.Image, known *knowledge) settings {
	values := settings{}
	for _, r := range rules {
		if r.keepsMore == nil {
			continue
		}
		most, others := s.votes(r, image, known)
		for _, v := range others {
			if !v.unknown && r.keepsMore(v.value, most) {
				most = r.combined(most, v.value)
				values[r.key] = most
			}
		}
	}
	return values
}

// combined returns the value that keeps all that two values keep, of which the second keeps more.
func (r rule) combined(a, more string) string {
	if config.BrokerKey(r.key).Type != config.List {
		return more
	}
	isOneSided := func(policy string) bool { return !slices.Contains(config.SplitList(more), policy) }
	return strings.Join(slices.DeleteFunc(config.SplitList(a), isOneSided), ",")
}
