package syntax

// ParsePostgres parses a query of the PostgreSQL port, from a position to the end of the text. The error is an *Error.
func ParsePostgres(text string, start int) (*Select, error) {
	all, err := ParseFrom(text, start)
	if err != nil {
		return nil, err
	}
	if query, isSelect := all[0].(*Select); isSelect {
		return query, nil
	}
	return nil, Errorf(all[0].At(), "the statement is no SELECT")
}
