package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// maxPage is the size at which a page of a key's history ends. Records can be much larger as JSON than in the log.
const maxPage = 2 << 20

func entityTag(version int64) string { return `"` + keyed.FormatVersion(version) + `"` }

// keyQuery returns the key that a request reads, or nil if it reads a whole topic.
func (c *call) keyQuery(q browse.Query) (*keyed.Query, error) {
	values := c.r.URL.Query()
	if !values.Has("key") {
		return nil, nil
	}
	last := values.Get("last")
	switch {
	case len(values["key"]) > 1:
		return nil, errors.New("give only one key")
	case values.Has("last") && last != "true" && last != "false":
		return nil, fmt.Errorf("invalid last %q: use true or false", last)
	case q.From.Kind != admin.Earliest && (q.From.Kind != admin.AtOffset || last == "true"):
		return nil, errors.New("with key, from must be an offset, and cannot be combined with last")
	case values.Get("q") != "" || q.Partitions != nil || q.To != nil && q.To.Kind != admin.Latest || values.Get("isolation") == "uncommitted":
		return nil, errors.New("key reads all committed records of the key: leave out q, partition, until and isolation")
	case strings.EqualFold(c.r.Header.Get("Upgrade"), "websocket") || strings.Contains(c.r.Header.Get("Accept"), "text/event-stream"):
		return nil, errors.New("a key's history is not a stream: to follow a key, use the parameter q")
	}
	return &keyed.Query{Topic: q.Topics[0], Key: []byte(values.Get("key")), From: q.From.N, Last: last == "true"}, nil
}

// history sends a page of a key's records. Only the last page has the version, so that a client cannot append on top of
// records that it has not seen. For the same reason, the page is complete before its first byte is sent.
func (c *call) history(q keyed.Query, limit int64, decoder *browse.Decoder) error {
	ctx, cancel := context.WithTimeout(c.r.Context(), timeout)
	defer cancel()
	if c.mask.HidesKey() { // a client could otherwise test guesses
		return httpapi.Errorf(40301, "the keys of %s are masked for this session of the console", q.Topic)
	}
	page, err := c.own.keys.Read(ctx, q)
	if err != nil {
		return explainKeyed(err)
	}
	var body []byte
	for i, r := range page.Records {
		if int64(i) == limit || len(body) >= maxPage {
			page.Next = r.Offset
			break
		}
		if c.mask.HidesKeyOf(r) {
			continue
		}
		if r, err = c.mask.ApplyKafka(ctx, r); err != nil {
			return err
		}
		if body, err = decoder.AppendJSON(ctx, body, r); err != nil {
			return err
		}
	}
	h := c.w.Header()
	if !q.Last && page.MayLack(q.From-1) {
		h.Set("Gregor-History", "incomplete")
	}
	if h.Set("Cache-Control", "no-store"); page.Next >= 0 {
		next := c.r.URL.Query()
		next.Set("from", strconv.FormatInt(page.Next, 10))
		h.Set("Link", "<?"+next.Encode()+`>; rel="next"`)
	} else {
		h.Set("ETag", entityTag(page.Version))
		if strings.Contains(c.r.Header.Get("If-None-Match"), entityTag(page.Version)) {
			c.w.WriteHeader(http.StatusNotModified)
			return nil
		}
	}
	h.Set("Content-Type", ndjsonType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = (&deadlineWriter{c.w, http.NewResponseController(c.w)}).Write(body)
	return nil
}

// expectedVersion parses the condition of a write.
func expectedVersion(h http.Header) (int64, error) {
	match, noneMatch := h.Values("If-Match"), h.Values("If-None-Match")
	switch {
	case len(match)+len(noneMatch) != 1:
		return 0, errors.New("give either one If-Match or one If-None-Match")
	case len(noneMatch) == 1 && noneMatch[0] != "*":
		return 0, fmt.Errorf("invalid If-None-Match %.40q: use * for a key without records", noneMatch[0])
	case len(noneMatch) == 1:
		return keyed.None, nil
	}
	version, err := keyed.ParseVersion(strings.Trim(strings.TrimPrefix(match[0], "W/"), `"`)) // a proxy that compresses adds W/
	if err != nil {
		return 0, fmt.Errorf("invalid If-Match %.40q: use the ETag from the last page of the key's records", match[0])
	}
	return version, nil
}

// appendIf writes a record if its key is at the version that the request expects.
func (c *call) appendIf(record *kgo.Record) error {
	expected, err := expectedVersion(c.r.Header)
	if err != nil {
		return invalid(err)
	} else if record.Key == nil || record.Partition >= 0 {
		return invalid(errors.New("a conditional write needs the parameter key, and no partition"))
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), timeout)
	defer cancel()
	version, err := c.own.keys.Append(ctx, record.Topic, record.Key, expected, kit.Stamp(record))
	if err != nil {
		return explainKeyed(err)
	}
	c.w.Header().Set("ETag", entityTag(version))
	return nil
}

func explainKeyed(err error) error {
	_, conflict := errors.AsType[*keyed.Conflict](err)
	switch {
	case errors.Is(err, keyed.ErrUnknownOutcome):
		return httpapi.Errorf(http.StatusGatewayTimeout, "%v; read the key to find out", err)
	case conflict:
		return httpapi.NewError(http.StatusPreconditionFailed, err.Error())
	case errors.Is(err, keyed.ErrNoIndex), errors.Is(err, keyed.ErrUnsupported), errors.Is(err, keyed.ErrInvalid):
		return invalid(err)
	case errors.As(err, new(*kerr.Error)): // keep the broker's message
		return httpapi.NewError(explain(err).Code, err.Error())
	}
	return err
}
