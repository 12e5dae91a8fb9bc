package backup

import (
	"cmp"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// Audit lists all objects, so it is rare in a large backup. In between, the writer asks for the objects that it has added lately.

const (
	// minRecent objects are checked again and again, even if the cluster is idle.
	minRecent = 16
	// maxRecent bounds the time of a check. A backup that writes more between two leaves the others to Audit.
	maxRecent = 128
)

// recent has the last objects that this process has written, the oldest first.
type recent []writtenObject

type writtenObject struct {
	step Number
	name string
}

func (r recent) last(n int) recent { return slices.Clip(r[max(len(r)-n, 0):]) }

func (r recent) with(s *Step, previous State) recent {
	r = append(slices.Clip(r), writtenObject{s.Number, s.name(previous)})
	for _, p := range s.Packs {
		r = append(r, writtenObject{s.Number, p.Name})
	}
	return r.last(maxRecent)
}

// CheckRecent returns bucket.ErrMissing if the bucket lacks the state, its metadata, or one of the last objects that it needs.
// Otherwise, it returns the state with less to check next time.
func (s State) CheckRecent(h bucket.Home) (State, error) {
	names := []string{s.Cut.Name(), metadataName(s.Metadata)}
	if s.MetadataBase != 0 {
		names = append(names, baseName(s.MetadataBase, metadataKind))
	}
	if s.stateBase.step != 0 {
		names = append(names, baseName(s.stateBase.step, stateKind))
	}
	for _, o := range s.recent {
		if o.step >= s.Cut.Oldest {
			names = append(names, o.name)
		}
	}
	for _, name := range names {
		if err := probe(h, name); err != nil {
			return s, h.Explain(name, err)
		}
	}
	s.recent = s.recent.last(minRecent)
	return s, nil
}

func probe(h bucket.Home, name string) error {
	body, err := h.Store.Get(h.Path(name), 0, 1)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, body)
	return cmp.Or(err, body.Close())
}
