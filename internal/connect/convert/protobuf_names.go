package convert

// Protobuf has no logical types such as Debezium's, so options in the schema carry their names. Confluent's converter writes none
// by default. If a subject gained them, its readers would see times where they expect numbers, and its keys would get another schema
// id. So a subject that has no names stays that way, unless connect.meta.data asks for them.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
)

// textForSubject returns the schema to register for s. named is its text with names.
func (t *topicConverter) textForSubject(ctx context.Context, p protobuf, s *connect.Schema, subject, named string) (string, error) {
	p.metadata = false
	nameless, err := p.text(s)
	if err != nil || nameless == named {
		return nameless, err
	}
	latest, err := t.client.SchemaByVersion(ctx, subject, -1)
	refused, isRefused := errors.AsType[*sr.ResponseError](err)
	switch {
	case err == nil && strings.Contains(latest.Schema.Schema, strconv.Quote(metaName)):
		return named, nil
	case err == nil, isRefused && refused.StatusCode == http.StatusForbidden: // a user may be allowed only to register
		return nameless, nil
	case isRefused && refused.StatusCode == http.StatusNotFound && refused.ErrorCode != 0:
		return named, nil
	}
	return "", fmt.Errorf("subject %s: %w", subject, explainRegistry(err))
}
