package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// QueryHandler returns an HTTP handler that serves queries against this instance's stores, with JSON responses:
//
//	GET /                       the application ID, the tasks and the stores of this instance
//	GET /stores/{store}         the rows between ?from= and ?to=, up to ?limit= rows (default 1,000); the bounds are
//	                            keys for a key-value store, and times for a window or session store
//	GET /stores/{store}/{key}   the row for a key (as of ?asof= if the store is versioned), or its windows or sessions
//	                            from ?from= to ?to=
//
// In the URL, write a key as plain text if its type is []byte or if its JSON encoding is a string. Write all other keys
// as JSON. Times are RFC 3339 or milliseconds since 1970. Responses encode bytes as base64 and times as RFC 3339.
//
// If [Config].QueryURL is set, the handler also queries the other instances. Otherwise, it sees only the rows in this
// instance's tasks. It returns status 404 for unknown stores and keys, and 503 if the store's tasks are on instances
// that the handler cannot reach, or are restoring their state. Processing pauses while rows are collected.
//
// The handler has no access control: anyone who can reach it can read all of the application's state.
//
//	mux.Handle("/-/streams/", http.StripPrefix("/-/streams", app.QueryHandler()))
func (a *App) QueryHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, a.overview()) })
	mux.HandleFunc("GET /stores/{store}", func(w http.ResponseWriter, r *http.Request) { a.handleQuery(w, r, nil) })
	mux.HandleFunc("GET /stores/{store}/{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		a.handleQuery(w, r, &key)
	})
	return mux
}

// httpOverview describes an instance.
type httpOverview struct {
	Application string      `json:"application_id"`
	Tasks       []string    `json:"tasks"`
	Restoring   []string    `json:"restoring"`
	Stores      []httpStore `json:"stores"`
}

type httpStore struct {
	Name  string   `json:"name"`
	Kind  string   `json:"kind"`
	Key   string   `json:"key"`
	Value string   `json:"value"`
	Tasks []string `json:"tasks"`
}

// httpRow is a row of a store.
type httpRow struct {
	Task  string          `json:"task"`
	Key   json.RawMessage `json:"key"`
	Start *time.Time      `json:"start,omitempty"`
	End   *time.Time      `json:"end,omitempty"`
	Value json.RawMessage `json:"value"`
	Time  *time.Time      `json:"timestamp,omitempty"`
}

type httpRows struct {
	Store string    `json:"store"`
	Rows  []httpRow `json:"rows"`
	More  bool      `json:"more"` // the store has more rows than the limit
}

// queryable is a store that can be queried without knowing its types.
type queryable interface {
	describe() (kind string, key, value reflect.Type)
	// query calls visit for each row that matches, until visit returns false.
	query(q httpQuery, visit func(httpRow) bool) error
}

// httpQuery contains the parameters of a request. How the bounds are parsed depends on the store.
type httpQuery struct {
	key            *string
	from, to, asOf string
}

// queryError reports an invalid request.
type queryError struct{ error }

func (a *App) overview() httpOverview {
	a.mu.Lock()
	defer a.mu.Unlock()
	o := httpOverview{Application: a.config.ApplicationID, Tasks: []string{}, Restoring: []string{}, Stores: []httpStore{}}
	stores := map[string]*httpStore{}
	for _, t := range a.session.Load().tasks.sorted() {
		o.Tasks = append(o.Tasks, t.id.String())
		for name, s := range t.stores {
			q, ok := s.(queryable)
			if !ok {
				continue
			}
			if stores[name] == nil {
				kind, key, value := q.describe()
				stores[name] = &httpStore{Name: name, Kind: kind, Key: key.String(), Value: value.String()}
			}
			stores[name].Tasks = append(stores[name].Tasks, t.id.String())
		}
	}
	for id := range a.session.Load().starting {
		o.Restoring = append(o.Restoring, id.String())
	}
	slices.Sort(o.Restoring)
	for _, s := range stores {
		o.Stores = append(o.Stores, *s)
	}
	slices.SortFunc(o.Stores, func(x, y httpStore) int { return strings.Compare(x.Name, y.Name) })
	return o
}

func (a *App) handleQuery(w http.ResponseWriter, r *http.Request, key *string) {
	name := r.PathValue("store")
	form, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // without a bound that does not parse, the answer would have other rows
		replyError(w, http.StatusBadRequest, fmt.Errorf("invalid query: %w", err))
		return
	}
	limit, err := parseLimit(form.Get("limit"))
	if err != nil {
		replyError(w, http.StatusBadRequest, err)
		return
	}
	if a.topology.stores[name] == nil {
		replyError(w, http.StatusNotFound, fmt.Errorf("unknown store %q", name))
		return
	}
	rows := httpRows{Store: name, Rows: []httpRow{}}
	asksOthers := r.Header.Get(localQuery) == ""
	incomplete := a.isRestoring(name) || asksOthers && a.hasUnlocatedTask(name)
	err = a.collect(name, httpQuery{key, form.Get("from"), form.Get("to"), form.Get("asof")}, limit, &rows)
	if asksOthers && (err == nil || errors.Is(err, ErrStoreUnavailable)) {
		err = a.collectRemote(r, err, key != nil, limit, &rows)
	}
	if err == nil && incomplete && (key == nil || len(rows.Rows) == 0) {
		err = ErrStoreUnavailable // the missing rows may belong to a task that is still restoring or moving
	}
	var bad queryError
	switch {
	case errors.As(err, &bad):
		replyError(w, http.StatusBadRequest, err)
	case errors.Is(err, ErrStoreUnavailable):
		w.Header().Set("Retry-After", "1")
		replyError(w, http.StatusServiceUnavailable, err)
	case err != nil:
		replyError(w, http.StatusInternalServerError, err)
	case key != nil && len(rows.Rows) == 0:
		where := ""
		if a.config.QueryURL == "" {
			where = " on this instance"
		}
		replyError(w, http.StatusNotFound, fmt.Errorf("store %s has no key %q%s", name, *key, where))
	default:
		reply(w, http.StatusOK, rows)
	}
}

// collect adds the matching rows from this instance's tasks to rows, up to the limit.
func (a *App) collect(name string, q httpQuery, limit int, rows *httpRows) error {
	var failed error
	err := a.query(name, func(t *streamTask) (enough bool) {
		s, ok := t.stores[name].(queryable)
		if !ok {
			failed = queryError{fmt.Errorf("store %s is internal to an operator and cannot be queried", name)}
			return true
		}
		failed = s.query(q, func(row httpRow) bool {
			if len(rows.Rows) == limit {
				rows.More = true
				return false
			}
			row.Task = t.id.String()
			rows.Rows = append(rows.Rows, row)
			return true
		})
		return failed != nil || rows.More
	})
	return errors.Join(err, failed)
}

func parseLimit(text string) (int, error) {
	if text == "" {
		return 1000, nil
	}
	limit, err := strconv.Atoi(text)
	if err != nil || limit < 1 {
		return 0, fmt.Errorf("invalid limit %q: use a number of at least 1", text)
	}
	return limit, nil
}

func (s *typedKV[K, V]) describe() (kind string, key, value reflect.Type) {
	if kind = "key-value"; s.history != nil {
		kind = "versioned"
	}
	return kind, reflect.TypeFor[K](), reflect.TypeFor[V]()
}

func (s *typedKV[K, V]) query(q httpQuery, visit func(httpRow) bool) error {
	if q.key != nil {
		return s.queryKey(*q.key, q.asOf, visit)
	}
	if s.history != nil {
		return queryError{errors.New("a store with a history can only be queried by key")}
	}
	var bounds [2][]byte
	for i, text := range []string{q.from, q.to} {
		if text == "" {
			continue
		}
		key, err := parseKey[K](text)
		if err != nil {
			return err
		}
		bounds[i] = encoded(s.keys, key)
	}
	for k, v := range s.rows.Range(bounds[0], bounds[1], false) {
		row, err := newHTTPRow(decode(s.keys, nulls[K]{}, k).v, s.row(v))
		if err != nil {
			return err
		}
		if !visit(row) {
			return nil
		}
	}
	return nil
}

func (s *typedKV[K, V]) queryKey(text, asOf string, visit func(httpRow) bool) error {
	key, err := parseKey[K](text)
	if err != nil {
		return err
	}
	found := s.get(key)
	if asOf != "" {
		if s.history == nil {
			return queryError{errors.New("asof needs a store with a history")}
		}
		at, err := parseTime(asOf, 0)
		if err != nil {
			return err
		}
		found = s.asOf(key, at)
	}
	if !found.ok {
		return nil
	}
	row, err := newHTTPRow(key, found)
	if err == nil {
		visit(row)
	}
	return err
}

func (s *typedWindows[K, V]) describe() (kind string, key, value reflect.Type) {
	return "window", reflect.TypeFor[K](), reflect.TypeFor[V]()
}

func (s *typedWindows[K, V]) query(q httpQuery, visit func(httpRow) bool) error {
	from, to, err := q.span()
	if err != nil {
		return err
	}
	var rows []windowRow[K, V]
	if q.key == nil {
		rows = s.fetchAll(from, to)
	} else {
		key, err := parseKey[K](*q.key)
		if err != nil {
			return err
		}
		rows = s.fetch(key, from, to)
	}
	for _, r := range rows {
		row, err := newHTTPRow(r.key, r.row)
		if err != nil {
			return err
		}
		row.Start = jsonTime(r.start)
		if !visit(row) {
			return nil
		}
	}
	return nil
}

func (s *typedSessions[K, V]) describe() (kind string, key, value reflect.Type) {
	return "session", reflect.TypeFor[K](), reflect.TypeFor[V]()
}

// query calls visit for the sessions that overlap the time range.
func (s *typedSessions[K, V]) query(q httpQuery, visit func(httpRow) bool) error {
	from, to, err := q.span()
	if err != nil {
		return err
	}
	var rows []sessionRow[K, V]
	if q.key == nil {
		rows = s.findAll(from, math.MaxInt64)
	} else {
		key, err := parseKey[K](*q.key)
		if err != nil {
			return err
		}
		rows = s.find(key, from, to)
	}
	for _, r := range rows {
		if r.start > to {
			continue
		}
		row, err := newHTTPRow(r.key, timestamped[V]{r.value, engine.NoTimestamp})
		if err != nil {
			return err
		}
		row.Start, row.End = jsonTime(r.start), jsonTime(r.end)
		if !visit(row) {
			return nil
		}
	}
	return nil
}

// span returns the time range of a query for windows or sessions.
func (q httpQuery) span() (from, to int64, err error) {
	if from, err = parseTime(q.from, 0); err != nil {
		return 0, 0, err
	}
	to, err = parseTime(q.to, math.MaxInt64)
	return from, to, err
}

// parseKey parses a key from a URL.
func parseKey[K any](text string) (key K, err error) {
	if k, ok := any(&key).(*[]byte); ok {
		*k = []byte(text)
		return key, nil
	}
	quoted, err := json.Marshal(text)
	if err != nil {
		return key, err
	}
	if reflect.TypeFor[K]().Kind() == reflect.String {
		err = json.Unmarshal(quoted, &key)
		return key, err
	}
	if err = json.Unmarshal([]byte(text), &key); err != nil && json.Unmarshal(quoted, &key) == nil {
		err = nil // a type that unmarshals itself from text, such as time.Time
	}
	if err != nil {
		err = queryError{fmt.Errorf("invalid key %s for type %s: %w", text, reflect.TypeFor[K](), err)}
	}
	return key, err
}

// parseTime parses a time in RFC 3339 format or in milliseconds since 1970. If text is empty, it returns the second
// argument as the default.
func parseTime(text string, absent int64) (int64, error) {
	if text == "" {
		return absent, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		if timetext.LooksLikeSeconds(ms) {
			return 0, queryError{fmt.Errorf("invalid time %d: it looks like seconds; use %d, or RFC 3339 for a time in 1970", ms, 1000*ms)}
		}
		return ms, nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return 0, queryError{fmt.Errorf("invalid time %q: use RFC 3339, as in 2026-01-31T10:00:00Z, or milliseconds since 1970", text)}
	}
	return at.UnixMilli(), nil
}

func jsonTime(ms int64) *time.Time {
	if ms == engine.NoTimestamp {
		return nil
	}
	at := time.UnixMilli(ms).UTC()
	return &at
}

func newHTTPRow[K, V any](key K, value timestamped[V]) (row httpRow, err error) {
	if row.Key, err = jsonOf(key); err != nil {
		return row, err
	}
	row.Value, err = jsonOf(value.v)
	row.Time = jsonTime(value.time)
	return row, err
}

func jsonOf(v any) (json.RawMessage, error) {
	if m, ok := v.(proto.Message); ok {
		return protojson.Marshal(m)
	}
	return json.Marshal(v)
}

func replyError(w http.ResponseWriter, status int, err error) {
	reply(w, status, map[string]string{"error": err.Error()})
}

func reply(w http.ResponseWriter, status int, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // the client may have disconnected
}
