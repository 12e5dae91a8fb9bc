package streams

import (
	"time"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/serde"
)

// TimeWindowedSerde returns a serde for windowed keys in the format of Java's TimeWindowedSerde: the key, then the
// start of the window. The end is not written, so a reader needs to know the window size.
func TimeWindowedSerde[K any](keys serde.Serde[K], size time.Duration) serde.Serde[Windowed[K]] {
	return windowSerde[K]{timeWindowedKeys(keys, size.Milliseconds()), manifest.WindowKey{Layout: manifest.Start, Size: size.Milliseconds()}}
}

// windowSerde is a serde that tells how its keys end, so that the console can show them.
type windowSerde[K any] struct {
	serde.Serde[Windowed[K]]
	key manifest.WindowKey
}

func (s windowSerde[K]) Format() serde.Format          { return serde.FormatOf(s.Serde) }
func (s windowSerde[K]) windowKey() manifest.WindowKey { return s.key }

func timeWindowedKeys[K any](keys serde.Serde[K], size int64) serde.Serde[Windowed[K]] {
	return serde.New(
		func(dst []byte, w Windowed[K]) ([]byte, error) {
			k, err := keys.Encode(nil, w.Key)
			return append(dst, layout.TimeWindowed(k, w.Start.UnixMilli())...), err
		},
		func(b []byte) (w Windowed[K], err error) {
			k, start, err := layout.ParseTimeWindowed(b)
			if err != nil {
				return w, err
			}
			w.Start = time.UnixMilli(start)
			w.End = time.UnixMilli(start + size)
			w.Key, err = keys.Decode(k)
			return w, err
		})
}

// SessionWindowedSerde returns a serde for session keys in the format of Java's SessionWindowedSerde: the key, then the
// session's end, then its start.
func SessionWindowedSerde[K any](keys serde.Serde[K]) serde.Serde[Windowed[K]] {
	return windowSerde[K]{sessionWindowedKeys(keys), manifest.WindowKey{Layout: manifest.EndStart}}
}

func sessionWindowedKeys[K any](keys serde.Serde[K]) serde.Serde[Windowed[K]] {
	return serde.New(
		func(dst []byte, w Windowed[K]) ([]byte, error) {
			k, err := keys.Encode(nil, w.Key)
			return append(dst, layout.SessionKey(k, w.Start.UnixMilli(), w.End.UnixMilli())...), err
		},
		func(b []byte) (w Windowed[K], err error) {
			k, start, end, err := layout.ParseSessionKey(b)
			if err != nil {
				return w, err
			}
			w.Start, w.End = time.UnixMilli(start), time.UnixMilli(end)
			w.Key, err = keys.Decode(k)
			return w, err
		})
}

func windowedKeys[K any](keys serde.Serde[K], w windowSpec) serde.Serde[Windowed[K]] {
	if keys = serdeOrDefault(keys); keys == nil {
		return nil // the store has already reported the missing serde
	}
	described := serde.WithFormat(timeWindowedKeys(keys, w.size()), serde.FormatOf(keys))
	return windowSerde[K]{described, manifest.WindowKey{Layout: manifest.Start, Size: w.size()}}
}

func sessionKeys[K any](keys serde.Serde[K]) serde.Serde[Windowed[K]] {
	if keys = serdeOrDefault(keys); keys == nil {
		return nil
	}
	described := serde.WithFormat(sessionWindowedKeys(keys), serde.FormatOf(keys))
	return windowSerde[K]{described, manifest.WindowKey{Layout: manifest.EndStart}}
}
