package continuous

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	registryTimeout = 30 * time.Second
	latestVersion   = -1
)

// subjects is a client of the schema registry. Its errors are a *connect.RetryError unless the registry has judged the request.
type subjects struct{ lookup.Registry }

// openSubjects returns nil without a registry.
func openSubjects(r convert.Registry) (*subjects, error) {
	if r.URL == "" {
		return nil, nil
	}
	client, err := sr.NewClient(sr.URLs(r.URL), sr.HTTPClient(&http.Client{Transport: r.Transport, Timeout: registryTimeout}))
	return &subjects{lookup.Registry{Client: client, Explain: explainRegistry}}, err
}

func valueSubject(topic string) string { return schema.TopicName.Subject(topic, false, "") }

func keySubject(topic string) string { return schema.TopicName.Subject(topic, true, "") }

// hasStatus reports whether an error is a response with that status.
func hasStatus(err error, status int) bool {
	response, isResponse := errors.AsType[*sr.ResponseError](err)
	return isResponse && response.StatusCode == status
}

func explainRegistry(err error) error {
	if err == nil || hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusConflict) || hasStatus(err, http.StatusUnprocessableEntity) {
		return err
	}
	return &connect.RetryError{Err: fmt.Errorf("ask the schema registry: %w", err)}
}

func isTemporary(err error) bool {
	_, isRetry := errors.AsType[*connect.RetryError](err)
	return isRetry
}

// latest returns the latest schema for a topic's values, or nil. s may be nil itself.
func (s *subjects) latest(ctx context.Context, topic string) (_ *schema.Schema, id int, err error) {
	if s == nil {
		return nil, 0, nil
	}
	found, err := s.Client.SchemaByVersion(ctx, valueSubject(topic), latestVersion)
	if hasStatus(err, http.StatusNotFound) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, fmt.Errorf("look for a schema of %s: %w", topic, explainRegistry(err))
	}
	latest, err := s.Load(ctx, found)
	return latest, found.ID, err
}

// register returns the id that a schema has in a subject.
func (s *subjects) register(ctx context.Context, subject string, text sr.Schema) (int, error) {
	const chosenByRegistry = -1
	id, err := s.Client.RegisterSchema(ctx, subject, text, chosenByRegistry, chosenByRegistry)
	if hasStatus(err, http.StatusConflict) {
		return 0, fmt.Errorf(`its schema is incompatible with those of the subject %s (%w); if the consumers can read both, `+
			`run "gregor schema level none --subject %[1]s" and resume the query, or else write to a new topic`, subject, err)
	}
	return id, explainRegistry(err)
}

// has reports whether a subject has a schema.
func (s *subjects) has(ctx context.Context, subject string, text sr.Schema) (bool, error) {
	_, err := s.Client.LookupSchema(ctx, subject, text)
	if hasStatus(err, http.StatusNotFound) {
		return false, nil
	}
	return err == nil, explainRegistry(err)
}

// versions returns those of a subject, which need not exist.
func (s *subjects) versions(ctx context.Context, subject string) ([]int, error) {
	versions, err := s.Client.SubjectVersions(ctx, subject)
	if hasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	return versions, explainRegistry(err)
}

// ownLevel returns 0 for a subject that has the registry's compatibility level.
func (s *subjects) ownLevel(ctx context.Context, subject string) (sr.CompatibilityLevel, error) {
	result := s.Client.Compatibility(ctx, subject)[0]
	if hasStatus(result.Err, http.StatusNotFound) {
		return 0, nil
	}
	return result.Level, explainRegistry(result.Err)
}

// WatchVersions lets the decoders of the plan's tables ask for all schemas of their values. It must precede them.
func (p *Plan) WatchVersions(registry convert.Registry) error {
	s, err := openSubjects(registry)
	for i := 0; i < len(p.Sources) && s != nil; i++ {
		t := p.Sources[i].Table
		t.Versions = func(ctx context.Context) ([]*schema.Schema, error) { return s.all(ctx, valueSubject(t.Name)) }
	}
	return err
}

// all returns the schemas of a subject, also those that are marked as deleted.
func (s *subjects) all(ctx context.Context, subject string) (all []*schema.Schema, _ error) {
	found, err := s.Client.Schemas(sr.WithParams(ctx, sr.ShowDeleted), subject)
	if hasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	for i := 0; i < len(found) && err == nil; i++ {
		var one *schema.Schema
		one, err = s.Load(ctx, found[i])
		all = append(all, one)
	}
	return all, explainRegistry(err)
}
