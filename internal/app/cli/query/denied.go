package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// explainDenial adds the topics and the permission to a broker's refusal, which may name neither.
func explainDenial(statement syntax.Statement, err error) error {
	topics := topicsOf(statement)
	if !errors.Is(err, kerr.TopicAuthorizationFailed) || len(topics) == 0 {
		return err
	}
	return fmt.Errorf(`the statement needs the Read permission on %s, which an admin grants with "gregor user allow USER --right read=TOPIC": %w`,
		strings.Join(topics, " and "), err)
}

func topicsOf(statement syntax.Statement) (topics []string) {
	switch statement := statement.(type) {
	case *syntax.Declaration:
		return []string{statement.Table.Text}
	case *syntax.Describe:
		return []string{statement.Table.Text}
	case *syntax.View:
		return topicsOf(statement.Select)
	case *syntax.Explain:
		return topicsOf(statement.Statement)
	case *syntax.Select:
		for _, name := range syntax.Tables(statement, nil) {
			if !slices.Contains(topics, name.Text) {
				topics = append(topics, name.Text)
			}
		}
	}
	return topics
}
