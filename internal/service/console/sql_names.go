package console

// The editor's tree and its completion get their words and topics here, and their columns from describeTable.

import (
	"cmp"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Dialect is what the editor needs to know about the language of an SQL engine.
type Dialect interface {
	Words() QueryWords
	// Next takes the text before a word.
	Next(before string) QueryNext
	// QuoteTopic returns the name of a topic as a statement has it.
	QuoteTopic(name string) string
}

// QueryWords are the words of SQL, in upper case.
type QueryWords struct {
	Keywords  []string `json:"keywords"`
	Functions []string `json:"functions"`
	// SecretKey and SecretValue are regular expressions that ignore case. If one matches its side of key = 'value', that is a secret.
	SecretKey   string `json:"secret_key"`
	SecretValue string `json:"secret_value"`
}

// QueryStart is a script up to the start of a word.
type QueryStart struct {
	SQL string `json:"sql"`
}

// QueryNext is what the grammar allows after a QueryStart. After a mistake, that is everything.
type QueryNext struct {
	Keywords  []string `json:"keywords"` // the more usual ones first
	Columns   bool     `json:"columns"`
	Functions bool     `json:"functions"`
}

// TableName is a topic that SHOW TABLES lists.
type TableName struct {
	Name     string `json:"name"`
	Quoted   string `json:"quoted"`   // the name as a statement has it
	Readable bool   `json:"readable"` // the user has the Read permission, which its columns need too
}

func (c *call) dialect() (Dialect, error) {
	if d, hasDialect := c.SQL.(Dialect); hasDialect {
		return d, nil
	}
	return nil, unsupported("SQL")
}

func (c *call) queryWords() (QueryWords, error) {
	d, err := c.dialect()
	if err != nil {
		return QueryWords{}, err
	}
	return d.Words(), nil
}

func (c *call) nextWords(start *QueryStart) (next QueryNext, err error) {
	d, err := c.dialect()
	if err = cmp.Or(err, checkQueryText(start.SQL)); err != nil {
		return next, err
	} else if err := c.enter(c.views, nil); err != nil {
		return next, err
	}
	defer recoverQuery(&err)
	return d.Next(start.SQL), nil
}

// tableNames is far cheaper than the list of topics, because the editor asks while the user types.
func (c *call) tableNames() (List[TableName], error) {
	d, err := c.dialect()
	if err != nil {
		return List[TableName]{}, err
	}
	v, err := c.view()
	if err != nil {
		return List[TableName]{}, err
	}
	var all []TableName
	for i := range v.Topics {
		if t := &v.Topics[i]; isTable(t) {
			all = append(all, TableName{Name: t.Name})
		}
	}
	q := strings.ToLower(strings.TrimSpace(c.parameter("q")))
	list, err := page(c, all, ordering[TableName]{func(t *TableName) string { return t.Name }, "match",
		map[string]func(*TableName) float64{"name": nil, "match": func(t *TableName) float64 { return float64(closeness(t.Name, q)) }}})
	for i := range list.Items {
		t := &list.Items[i]
		t.Quoted, t.Readable = d.QuoteTopic(t.Name), c.may(auth.Read, auth.Topic, t.Name)
	}
	return list, err
}

func isTable(t *diagnose.Topic) bool {
	return !t.Internal && !strings.HasPrefix(t.Name, "_") && !isOfQuery(t.Name)
}
