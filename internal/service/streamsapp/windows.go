package streamsapp

import (
	"encoding/binary"
	"regexp"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// Window is a key with its window.
type Window struct {
	Key        []byte
	Start, End time.Time // End is zero if it is unknown
}

// Splitter returns the parts of a record's key, if that ends with a window.
type Splitter func(key []byte) (w Window, found bool)

// Splitter returns the Splitter for an internal topic, or nil if its keys are not known to have windows.
func (a *Application) Splitter(topic string) Splitter {
	if a.Topology != nil {
		if key, found := a.Topology.WindowKeys[topic]; found {
			return func(b []byte) (Window, bool) { return split(b, key) }
		}
		return nil
	}
	if a.windowed[topic] {
		return splitEither
	}
	return nil
}

// windowedByConfig is the kind of the stores whose changelogs the libraries delete by age.
const windowedByConfig = "window or session store"

// joinStoreName matches the generated names of the two stores of a join of streams, and those that follow from its own name.
var joinStoreName = regexp.MustCompile(`(?:KSTREAM-(?:JOIN|OUTER)(?:THIS|OTHER)-\d{10}-store|-(?:this|other)-join-store)-changelog$`)

// KindByConfig returns the kind of store that a changelog's config and name suggest, or "". t may be nil.
func KindByConfig(t *diagnose.Topic) string {
	if t == nil {
		return ""
	}
	policy := t.Config["cleanup.policy"]
	compacts, deletes := strings.Contains(policy, "compact"), strings.Contains(policy, "delete")
	switch {
	case deletes && joinStoreName.MatchString(t.Name):
		return "join store"
	case compacts && deletes:
		return windowedByConfig
	case compacts:
		return "key-value store"
	}
	return ""
}

// splitEither splits a key of a store that has either windows or sessions. Nothing but the changelog's config says so, and a
// user can give any changelog that config. So exactly one of the layouts must yield times of this century.
func splitEither(key []byte) (Window, bool) {
	isLikely := func(t time.Time) bool { return t.Year() >= 2000 && t.Year() < 2100 }
	window, isWindow := split(key, manifest.WindowKey{Layout: manifest.StartSequence})
	session, isSession := split(key, manifest.WindowKey{Layout: manifest.EndStart})
	isWindow = isWindow && isLikely(window.Start)
	isSession = isSession && isLikely(session.Start) && isLikely(session.End)
	if isSession {
		return session, !isWindow
	}
	return window, isWindow
}

// lastMillisecond ends the year 9999, after which a time has no form in JSON.
const lastMillisecond = 253402300799999

func split(key []byte, k manifest.WindowKey) (w Window, found bool) {
	var size, startAt int
	switch k.Layout {
	case manifest.Start:
		size = 8
	case manifest.StartSequence:
		size = 12
	case manifest.EndStart:
		size, startAt = 16, 8
	}
	if size == 0 || len(key) < size {
		return w, false
	}
	inner, tail := key[:len(key)-size], key[len(key)-size:]
	start := int64(binary.BigEndian.Uint64(tail[startAt:]))
	end := start + k.Size
	if k.Layout == manifest.EndStart {
		end = int64(binary.BigEndian.Uint64(tail))
	}
	if start < 0 || end < start || end > lastMillisecond {
		return w, false
	}
	w = Window{Key: inner, Start: time.UnixMilli(start).UTC()}
	if k.Size > 0 || k.Layout == manifest.EndStart {
		w.End = time.UnixMilli(end).UTC()
	}
	return w, true
}
