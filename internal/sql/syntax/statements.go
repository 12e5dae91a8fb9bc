package syntax

func (p *parser) statement() Statement {
	start := p.next.Start
	p.withoutOffers().rejectKsql()
	switch {
	case p.seesQuery():
		return p.query()
	case p.seesView():
		return p.view()
	case p.sees("CREATE", "TEMPORARY"), p.sees("CREATE", "TEMP"), p.seesTableWithColumns():
		return p.declaration()
	case p.sees("CREATE", "TABLE"), p.sees("CREATE", "MATERIALIZED"), p.sees("CREATE", "OR"), p.sees("INSERT"):
		return p.create()
	case p.seesStatementSet():
		return p.statementSet()
	case p.seesForget():
		return p.forget()
	case p.accept("SET"):
		return &Set{p.option()}
	case p.accept("SHOW"):
		isQueries := p.oneOf("TABLES", "TOPICS", "QUERIES") == "QUERIES"
		return &Show{Span: p.from(start), IsQueries: isQueries}
	case p.accept("EXPLAIN"):
		return p.explain(start)
	case p.seesControl():
		return p.control()
	case p.accept("DESCRIBE"), p.accept("DESC"):
		table := p.topic("a topic")
		return &Describe{Span: p.from(start), Table: table}
	}
	p.unexpected("a statement, such as SELECT, SHOW TABLES or DESCRIBE")
	return nil
}

// seesView also takes CREATE VIEW in a script of Flink's, whose usual catalog forgets that too.
func (p *parser) seesView() bool {
	return p.sees("CREATE", "TEMPORARY", "VIEW") || p.sees("CREATE", "TEMP", "VIEW") || p.sees("CREATE", "VIEW") && p.hasFlinkTables()
}

func (p *parser) view() *View {
	start := p.take().Start
	_ = p.accept("TEMPORARY") || p.accept("TEMP")
	p.expect("VIEW")
	ifNotExists := p.accept("IF", "NOT", "EXISTS")
	v := p.namedQuery(start, p.name("a name"))
	v.IfNotExists = ifNotExists
	return v
}

func (p *parser) explain(start int) *Explain {
	p.accept("PLAN", "FOR")
	e := &Explain{}
	if p.sees("CREATE") || p.sees("INSERT") {
		e.Statement = p.create()
	} else {
		e.Statement = p.query()
	}
	e.Span = p.from(start)
	return e
}

func (p *parser) seesControl() bool {
	if p.sees("DESCRIBE", "QUERY") { // a topic can be called query, or query.log
		end := p.afterNext().End
		name, _ := lex(p.script, end) // an error gives the kind endOfScript
		return name.Start > end && name.kind != endOfScript && name.key != ";"
	}
	return p.sees("PAUSE") || p.sees("RESUME") || p.sees("RESET", "QUERY") || p.sees("DROP", "QUERY") || p.sees("CANCEL")
}

func (p *parser) control() *Control {
	verb := p.take()
	if verb.key == "CANCEL" {
		p.expect("REBUILD")
	} else {
		p.expect("QUERY")
	}
	c := &Control{Verb: verb.key, IfExists: verb.key == "DROP" && p.accept("IF", "EXISTS")}
	c.Query = p.topic("the name of a query")
	c.Span = p.from(verb.Start)
	return c
}

func (p *parser) create() *Create {
	start := p.next.Start
	c := &Create{IsInsert: p.accept("INSERT")}
	if c.IsInsert {
		p.expect("INTO")
	} else {
		p.expect("CREATE")
		c.Replaces = p.accept("OR", "REPLACE")
		p.rejectCreation()
		if !p.accept("MATERIALIZED", "VIEW") {
			p.expect("TABLE")
		}
	}
	c.Output = p.topic("the output topic")
	if isQuery := p.sees("(", "SELECT") || p.sees("(", "WITH"); p.sees("(") && c.IsInsert && !isQuery {
		if !p.hasFlinkTables() {
			panic(ColumnListError(p.next.Span))
		}
		c.Columns = p.names()
	} else if p.sees("(") && !c.IsInsert {
		panic(tableExists(p.next.Span))
	}
	c.Options = p.options()
	if !c.IsInsert {
		p.expect("AS")
	}
	c.Select = p.query()
	c.Span = p.from(start)
	return c
}

// ColumnListError is for a list of columns after INSERT INTO a topic.
func ColumnListError(at Span) *Error {
	return Errorf(at, "INSERT takes no list of columns").Try("name each column in the SELECT with AS")
}

func tableExists(at Span) *Error {
	return Errorf(at, "each topic is a table already").Try("to declare its columns, write CREATE TEMPORARY TABLE")
}

func (p *parser) declaration() *Declaration {
	start := p.take().Start
	isTemporary := p.accept("TEMPORARY") || p.accept("TEMP")
	p.rejectCreation()
	p.expect("TABLE")
	d := &Declaration{IfNotExists: p.accept("IF", "NOT", "EXISTS"), Table: p.topic("a topic")}
	if !isTemporary {
		p.requireFlink(tableExists(p.next.Span))
	}
	if p.accept("(") {
		p.list(func() { p.declare(d) })
		p.expect(")")
	}
	p.skipComment()
	d.Options = p.options()
	if p.sees("LIKE") {
		panic(Errorf(p.next.Span, "CREATE TABLE … LIKE is not supported").Try("repeat the columns and the options"))
	} else if p.sees("AS") && isTemporary {
		panic(Errorf(p.next.Span, "a temporary table only declares a topic's columns").Try("write CREATE TEMPORARY VIEW"))
	}
	if isAtEnd := p.next.kind == endOfScript || p.sees(";") || p.sees("AS"); p.onlyInFlink != nil && !d.IsFlink() && isAtEnd {
		panic(p.onlyInFlink)
	}
	d.Span = p.from(start)
	return d
}

// declare adds an entry of the list in parentheses.
func (p *parser) declare(d *Declaration) {
	at := p.next.Span
	p.skipConstraintName()
	switch {
	case p.accept("PRIMARY", "KEY"):
		p.setKey(d, at, p.names())
	case p.accept("WATERMARK", "FOR"):
		if d.Watermark != nil {
			panic(Errorf(at, "the table has two watermarks").Try("remove one"))
		}
		d.Watermark = p.watermark()
	default:
		c := Column{Name: p.column("a column")}
		if p.accept("AS") {
			c.Computed = p.expression()
		} else {
			c.Type, c.Spelling = p.spelledType()
			p.metadata(&c)
		}
		d.Columns = append(d.Columns, c)
		if p.accept("PRIMARY", "KEY") {
			p.setKey(d, at, []Name{c.Name})
		}
		p.skipComment()
	}
}

func (p *parser) setKey(d *Declaration, at Span, key []Name) {
	if d.Key != nil {
		panic(Errorf(at, "the table has two primary keys").Try("write PRIMARY KEY (a, b)"))
	}
	d.Key = key
	p.accept("NOT", "ENFORCED")
}

func (p *parser) watermark() *Watermark {
	w := &Watermark{Column: p.path()}
	p.expect("AS")
	again := p.path()
	if p.script[again.Start:again.End] != p.script[w.Column.Start:w.Column.End] {
		panic(Errorf(again.Span, "a watermark is its column minus an interval").Try("write WATERMARK FOR t AS t - INTERVAL '5' MINUTE"))
	}
	if p.accept("-") {
		w.Lateness = p.duration(0)
	}
	return w
}

func (p *parser) options() (all []Option) {
	if p.accept("WITH", "(") {
		p.list(func() { all = append(all, p.option()) })
		p.expect(")")
	}
	return all
}

func (p *parser) option() (o Option) {
	start := p.next.Start
	o.Key = p.text("the name of an option")
	p.expect("=")
	o.Value = p.text("a value")
	o.Span = p.from(start)
	return o
}
