package httpsink

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// maxResponse limits how many bytes of a response body the connector reads. The connection can be reused only if the
// whole body has been read.
const maxResponse = 1 << 20

// general lists the 4xx statuses that a record cannot cause.
var general = []int{
	http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusNotAcceptable,
	http.StatusProxyAuthRequired, http.StatusUpgradeRequired, http.StatusPreconditionRequired,
}

// write sends the first count records in a queue in one request. If the server rejects a request with several records,
// write resends them in smaller requests, so that only the bad ones are rejected.
func (s *sink) write(ctx context.Context, q *queue, count int) (err error) {
	var token string
	if s.login != nil {
		if token, err = s.login.token(ctx); err != nil {
			return err
		}
	}
	first := &q.items[0]
	response, text, err := s.send(ctx, q.items[:count], token)
	if err != nil {
		first.inDoubt = true
		return err
	}
	status := response.StatusCode
	if s.login != nil && status != http.StatusUnauthorized {
		s.login.accepted()
	}
	isAbsent := status == http.StatusNotFound || status == http.StatusGone
	isDeletion := first.record.Value == nil || s.method == http.MethodDelete && s.usesKey
	isBlamed := slices.Contains(s.rejecting, strconv.Itoa(status))
	if status < 300 || isAbsent && isDeletion && !isBlamed {
		q.items = q.items[count:]
		return nil
	}
	err = fmt.Errorf("the server returned %s: %.500s", response.Status, text)
	switch {
	case isBlamed:
	case transient.Status(status):
		first.inDoubt = first.inDoubt || status >= 500 // a proxy may have given up before the server
		transient.Wait(ctx, response.Header)
		return &connect.RetryError{Err: err}
	case status == http.StatusConflict && first.mayBeInProgress(response.Header, text):
		transient.Wait(ctx, response.Header)
		return &connect.RetryError{Err: fmt.Errorf("%w; it may still be working on an earlier request with this record", err)}
	case isAbsent && !s.usesKey: // all of the topic's records have this URL, and a proxy says this while it has no route
		return &connect.RetryError{Err: fmt.Errorf("%w; check the URL, or set %s=%d if the record is the cause", err, rejectOption, status)}
	case status == http.StatusUnauthorized && s.login != nil && s.login.forget(token):
		return &connect.RetryError{Err: err}
	case status < 400 || status >= 500 || slices.Contains(general, status):
		return err // the records did not cause this error, so stop the task
	}
	if count == 1 {
		s.refuse(q.items[0], err)
		q.items = q.items[1:]
		return nil
	}
	if err := s.write(ctx, q, count/2); err != nil {
		return err
	}
	return s.write(ctx, q, count-count/2)
}

// conflictPatience is how long a server may work on a request. A conflict that lasts longer has another cause.
const conflictPatience = 5 * time.Minute

// mayBeInProgress reports whether a response with the status 409 can mean that an earlier request with the same
// Idempotency-Key has not ended. If another task has sent that request, only the response can tell.
func (one *item) mayBeInProgress(header http.Header, body []byte) bool {
	saysSo := header.Get("Retry-After") != "" || bytes.Contains(bytes.ToLower(body), []byte("idempoten"))
	if !one.inDoubt && !saysSo {
		return false
	}
	if one.conflict.IsZero() {
		one.conflict = time.Now()
	}
	return time.Since(one.conflict) < conflictPatience
}

// refuse handles a record that the server does not accept.
func (s *sink) refuse(one item, reason error) {
	if s.skipErrors {
		s.host.SkipRecord(one.record, reason)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejected[one.index] = reason
}

// send sends records in one request. It returns the response, and the beginning of its body.
func (s *sink) send(ctx context.Context, items []item, token string) (*http.Response, []byte, error) {
	r := items[0].record
	fill := func(text string, escape func(string) string) string {
		return strings.NewReplacer("${topic}", escape(r.Topic), "${key}", escape(items[0].key)).Replace(text)
	}
	method, body := s.method, items[0].body
	if r.Value == nil {
		method = http.MethodDelete
	} else if s.batch > 1 || s.array {
		body = []byte(s.prefix)
		for i, item := range items {
			if i > 0 {
				body = append(body, s.separator...)
			}
			body = append(body, item.body...)
		}
		body = append(body, s.suffix...)
	}
	address := fill(s.url, func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") })
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if len(items) == 1 { // lets the server recognize records that are resent after a crash
		id := fmt.Sprintf("%s-%d-%d", cmp.Or(r.Origin, r.Topic), *r.Partition, *r.Offset)
		request.Header.Set("Idempotency-Key", id)
	}
	for _, h := range s.headers {
		request.Header.Set(h[0], fill(h[1], headerText))
	}
	if s.login != nil {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := s.client.Do(request)
	if err != nil {
		if errors.Is(err, errRedirects) || strings.Contains(err.Error(), "net/http: invalid header field") { // the latter has no type
			return nil, nil, err
		}
		return nil, nil, transient.Network(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse)) // the status decides, even if the body is cut off
	return response, text, nil
}

// headerText returns text as it is if a header can carry it unchanged, and otherwise in the form of a binary key.
func headerText(text string) string {
	if !utf8.ValidString(text) || strings.Trim(text, " ") != text || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return convert.BinaryKey(text)
	}
	return text
}
