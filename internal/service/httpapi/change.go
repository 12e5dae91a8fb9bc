package httpapi

import "context"

// Change describes what an HTTP request has changed. It must not contain secrets.
type Change struct {
	Route      string // such as "PUT /connectors/{name}/config"
	Kind, Name string // of what has changed, such as "Connector" and "orders"
	Details    map[string]string
}

type observerKey struct{}

// ObserveChanges returns a context for a request whose changes are passed to observe.
func ObserveChanges(ctx context.Context, observe func(Change)) context.Context {
	return context.WithValue(ctx, observerKey{}, observe)
}

// ReportChange passes a change to the observer of a request's context, if it has one. A request that another node has
// forwarded has none, because that node reports the change.
func ReportChange(ctx context.Context, c Change) {
	if observe, ok := ctx.Value(observerKey{}).(func(Change)); ok {
		observe(c)
	}
}
