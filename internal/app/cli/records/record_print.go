package records

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/browse"
)

// recordPrinter appends the text of a record to a buffer.
type recordPrinter func(ctx context.Context, to []byte, r *kgo.Record) ([]byte, error)

// newFormatPrinter returns a printer that writes records in the given format. The text in the "null" parameter is
// printed in place of a nil key or value.
func newFormatPrinter(format, null string, d *browse.Decoder) (recordPrinter, error) {
	pieces, err := parseFormat(format)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, to []byte, r *kgo.Record) ([]byte, error) {
		shown := *r
		var err error
		if shown.Key, _, err = d.Decode(ctx, browse.KeysOf(r.Topic), r.Key); err != nil {
			return nil, err
		}
		if shown.Value, _, err = d.Decode(ctx, browse.ValuesOf(r.Topic), r.Value); err != nil {
			return nil, err
		}
		for i := range pieces {
			if p := &pieces[i]; p.verb == 0 {
				to = append(to, p.literal...)
			} else {
				to = appendVerb(to, p.verb, &shown, null)
			}
		}
		return to, nil
	}, nil
}

func appendVerb(to []byte, verb byte, r *kgo.Record, null string) []byte {
	switch verb {
	case 'v':
		return appendOrNull(to, r.Value, null)
	case 'k':
		return appendOrNull(to, r.Key, null)
	case 't':
		return append(to, r.Topic...)
	case 'p':
		return strconv.AppendInt(to, int64(r.Partition), 10)
	case 'o':
		return strconv.AppendInt(to, r.Offset, 10)
	case 'T':
		return strconv.AppendInt(to, r.Timestamp.UnixMilli(), 10)
	case 'd':
		return append(to, browse.TimeText(r.Timestamp.UnixMilli())...)
	case 'K':
		return strconv.AppendInt(to, printedLength(r.Key, null), 10)
	case 'V':
		return strconv.AppendInt(to, printedLength(r.Value, null), 10)
	case 'h':
		for i, h := range r.Headers {
			if i > 0 {
				to = append(to, ',')
			}
			to = append(append(to, h.Key...), '=')
			to = appendOrNull(to, h.Value, null)
		}
	}
	return to
}

func appendOrNull(to, value []byte, null string) []byte {
	if value == nil {
		return append(to, null...)
	}
	return append(to, value...)
}

// printedLength returns the number of bytes that appendOrNull appends. %K and %V print this length, so that "gregor
// produce" can read the output.
func printedLength(value []byte, null string) int64 {
	if value == nil {
		return int64(len(null))
	}
	return int64(len(value))
}
