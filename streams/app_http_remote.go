package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// localQuery is a header that instances set on the requests they send to each other. It tells the query handler to
// return only local rows.
const localQuery = "Gregor-Streams-Local"

// remoteQueryTimeout limits the total time for the requests to other instances.
const remoteQueryTimeout = 5 * time.Second

// collectRemote adds rows from other instances, up to the limit. If single is true, the query is for one key. Only one
// instance holds that key, so once it is found, it does not matter whether other instances are unavailable. The "local"
// parameter is the error from the query on this instance, or nil. collectRemote returns that error unless another
// instance has answered.
func (a *App) collectRemote(r *http.Request, local error, single bool, limit int, rows *httpRows) error {
	ctx, cancel := context.WithTimeout(r.Context(), remoteQueryTimeout)
	defer cancel()
	var unavailable error
	for _, url := range a.otherInstances(rows.Store) {
		if rows.More || single && len(rows.Rows) > 0 {
			return nil
		}
		found, err := queryInstance(ctx, url, r)
		if bad := (queryError{}); errors.As(err, &bad) {
			return bad
		} else if err != nil {
			unavailable = fmt.Errorf("%w: %s: %w", ErrStoreUnavailable, url, err)
			if !single {
				return unavailable
			}
			continue
		}
		local = nil
		rows.Rows = append(rows.Rows, found.Rows...)
		if rows.More = found.More; len(rows.Rows) > limit {
			rows.Rows, rows.More = rows.Rows[:limit], true
		}
	}
	if unavailable != nil && len(rows.Rows) == 0 {
		return unavailable
	}
	return local
}

// otherInstances returns the URLs of the other instances that run tasks with the given store.
func (a *App) otherInstances(store string) (urls []string) {
	g := a.session.Load().group.Load()
	if g == nil || a.config.QueryURL == "" || a.topology.stores[store].global {
		return nil
	}
	for url, tasks := range g.Tasks {
		if url != a.config.QueryURL && slices.ContainsFunc(tasks, func(id taskID) bool { return a.topology.hasStore(id, store) }) {
			urls = append(urls, url)
		}
	}
	slices.Sort(urls)
	return urls
}

// hasUnlocatedTask reports whether a task with the given store runs neither here nor on an instance that this one knows.
// After it has given up a task, an instance learns of the new owner only with a later heartbeat.
func (a *App) hasUnlocatedTask(store string) bool {
	layout := a.layout.Load()
	if layout == nil || a.config.QueryURL == "" || a.topology.stores[store].global {
		return false
	}
	located := map[taskID]bool{}
	for _, id := range a.Tasks() {
		located[taskID(id)] = true
	}
	if g := a.session.Load().group.Load(); g != nil {
		for url, tasks := range g.Tasks {
			for _, id := range tasks {
				located[id] = located[id] || url != a.config.QueryURL
			}
		}
	}
	return slices.ContainsFunc(layout.tasks(), func(id taskID) bool { return !located[id] && a.topology.hasStore(id, store) })
}

func (t *Topology) hasStore(id taskID, store string) bool {
	return slices.ContainsFunc(t.subtopologies[id.Subtopology].nodes, func(n *node) bool { return slices.Contains(n.stores, store) })
}

// queryInstance sends a query to another instance.
func queryInstance(ctx context.Context, url string, query *http.Request) (rows httpRows, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+query.URL.EscapedPath()+"?"+query.URL.RawQuery, nil)
	if err != nil {
		return rows, err
	}
	req.Header.Set(localQuery, "1")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return rows, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&rows)
		return rows, err
	case http.StatusNotFound: // the instance does not have the key
		return rows, nil
	case http.StatusBadRequest: // the query itself is invalid, so other instances would reject it too
		var reply struct{ Error string }
		if err = json.NewDecoder(resp.Body).Decode(&reply); err == nil {
			err = queryError{errors.New(reply.Error)}
		}
		return rows, err
	}
	return rows, errors.New(resp.Status)
}
