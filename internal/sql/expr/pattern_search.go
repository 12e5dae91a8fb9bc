package expr

// Package regexp cannot be interrupted, and does not say how much work it has done. One search takes at most a step for each instruction
// and each byte, and a search for all matches can take that for each match. Hardly any comes near those bounds, so a limit on them would
// reject ordinary text. Package regexp therefore gets only the searches whose bound is small. A machine runs the same program for the
// others, with all its threads in lockstep. It counts its steps, and pauses between them.

import (
	"errors"
	"regexp/syntax"
	"unicode/utf8"
)

const (
	// maxMatchSteps limits one call of a function, to about a second.
	maxMatchSteps = 1 << 27
	// maxBlindSteps limits the bound of a search that package regexp gets.
	maxBlindSteps = 1 << 23
)

var errTooManySteps = errors.New("this pattern takes too many steps for the text; use a simpler pattern, or a SUBSTRING of the text")

// meter counts the steps of one call.
type meter struct {
	env          *Env
	steps, spent int
}

// check must be called often, and is cheap.
func (m *meter) check() error {
	const stepsPerCheck = 1 << 12
	if m.steps-m.spent < stepsPerCheck {
		return nil
	}
	return m.spend()
}

func (m *meter) spend() error {
	if m.steps > maxMatchSteps {
		return errTooManySteps
	}
	err := m.env.Spend(m.steps - m.spent)
	if m.spent = m.steps; err != nil {
		return stopped{err}
	}
	return nil
}

// blindSearches returns how many searches of a text package regexp may do.
func (p pattern) blindSearches(text string) int {
	if p.java.differsIn(text) {
		return 0
	}
	return maxBlindSteps / max(p.instructions*len(text), 1)
}

// has reports whether a text has a match.
func (p pattern) has(env *Env, text string) (bool, error) {
	if p.blindSearches(text) == 0 {
		match, err := p.first(env, text)
		return match != nil, err
	}
	rest, mayMatch := p.narrow(text)
	return mayMatch && p.MatchString(rest), (&meter{env: env, steps: p.instructions * len(text)}).spend()
}

// first returns the positions of the first match and of its groups, or nil.
func (p pattern) first(env *Env, text string) ([]int, error) {
	rest, mayMatch := p.narrow(text)
	skipped := len(text) - len(rest)
	switch {
	case !mayMatch:
		return nil, nil
	case p.blindSearches(text) == 0:
		return p.newMachine(env, text).find(skipped)
	}
	match := p.FindStringSubmatchIndex(rest)
	for i := range match {
		if match[i] >= 0 {
			match[i] += skipped
		}
	}
	return match, (&meter{env: env, steps: p.instructions * len(text)}).spend()
}

// each calls take with the positions of one match after the other. It must not keep them.
func (p pattern) each(env *Env, text string, take func(match []int) error) error {
	if most := p.blindSearches(text); most > 1 && !p.java.canBeEmpty {
		matches := p.FindAllStringSubmatchIndex(text, most)
		err := (&meter{env: env, steps: p.instructions * len(text)}).spend()
		if len(matches) < most || err != nil {
			for i := 0; i < len(matches) && err == nil; i++ {
				err = take(matches[i])
			}
			return err
		}
	}
	return p.newMachine(env, text).each(take)
}

// program is a compiled pattern.
type program struct {
	*syntax.Prog
	canBegin [utf8.RuneSelf]bool // with a character
}

func compileProgram(parsed *syntax.Regexp) *program {
	compiled, _ := syntax.Compile(parsed.Simplify()) // it never fails
	p, isSeen := &program{Prog: compiled}, make([]bool, len(compiled.Inst))
	var visit func(pc uint32)
	visit = func(pc uint32) {
		if isSeen[pc] {
			return
		}
		isSeen[pc] = true
		switch in := &p.Inst[pc]; in.Op {
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			visit(in.Out)
			visit(in.Arg)
		case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
			visit(in.Out)
		default:
			for c := range p.canBegin {
				p.canBegin[c] = p.canBegin[c] || in.Op == syntax.InstMatch || in.MatchRune(rune(c))
			}
		}
	}
	visit(uint32(p.Start))
	return p
}

// machine searches one text.
type machine struct {
	meter
	*program
	java       javaMeaning
	text       string
	isAnchored bool

	now, next    threads
	round        int   // counts the lists of threads
	seenIn       []int // the round in which each instruction has been reached
	fresh, match []int
}

// threads wait for a character, in the order of their priority.
type threads struct {
	pcs    []uint32
	groups []int // the positions of each thread
}

func (t *threads) clear() { t.pcs, t.groups = t.pcs[:0], t.groups[:0] }

func (p pattern) newMachine(env *Env, text string) *machine {
	m := &machine{meter: meter{env: env}, program: p.program(), java: p.java, text: text, fresh: make([]int, 2*(p.NumSubexp()+1))}
	m.seenIn, m.isAnchored = make([]int, len(m.Inst)), m.StartCond()&syntax.EmptyBeginText != 0
	for i := range m.fresh {
		m.fresh[i] = -1
	}
	return m
}

// each leaves out an empty match right after another match, except for Java.
func (m *machine) each(take func(match []int) error) error {
	for at, lastEnd := 0, -1; at <= len(m.text); {
		match, err := m.find(at)
		if match == nil || err != nil {
			return err
		}
		if match[1] > lastEnd || m.java.canBeEmpty {
			if err := take(match); err != nil {
				return err
			}
		}
		if at, lastEnd = match[1], match[1]; match[0] == at {
			_, size := utf8.DecodeRuneInString(m.text[at:])
			at += max(size, 1)
		}
	}
	return nil
}

// find returns the first match from a position on, or nil. It is valid until the next call.
func (m *machine) find(at int) ([]int, error) {
	m.now.clear()
	for m.match = m.match[:0]; at <= len(m.text); {
		if len(m.now.pcs) == 0 {
			if len(m.match) > 0 || m.isAnchored && at > 0 {
				break
			}
			at = m.skip(at)
			m.round++
		}
		if len(m.match) == 0 {
			m.fresh[0] = at
			m.add(&m.now, uint32(m.Start), at, m.fresh)
		}
		at = m.step(at)
		if err := m.check(); err != nil {
			return nil, err
		}
	}
	if len(m.match) == 0 {
		return nil, nil
	}
	return m.match, nil
}

// skip passes the characters that no match begins with.
func (m *machine) skip(at int) int {
	for at < len(m.text) && m.text[at] < utf8.RuneSelf && !m.canBegin[m.text[at]] {
		at++
	}
	return at
}

// step gives the character at a position to each thread, and returns the next position.
func (m *machine) step(at int) int {
	c, size := utf8.DecodeRuneInString(m.text[at:])
	m.next.clear()
	m.round++
	for i, pc := range m.now.pcs {
		in, groups := &m.Inst[pc], m.now.groups[i*len(m.fresh):][:len(m.fresh)]
		if in.Op == syntax.InstMatch { // the later threads have a lower priority
			m.match = append(m.match[:0], groups...)
			m.match[1] = at
			break
		}
		if size > 0 && in.MatchRune(c) {
			m.add(&m.next, in.Out, at+size, groups)
		}
	}
	m.now, m.next = m.next, m.now
	return at + max(size, 1)
}

// add follows the instructions that take no character, and starts a thread at each other one.
func (m *machine) add(to *threads, pc uint32, at int, groups []int) {
	const groupsPerStep = 32
	if m.seenIn[pc] == m.round {
		return
	}
	m.seenIn[pc] = m.round
	m.steps++
	switch in := &m.Inst[pc]; in.Op {
	case syntax.InstFail:
	case syntax.InstNop:
		m.add(to, in.Out, at, groups)
	case syntax.InstAlt, syntax.InstAltMatch:
		m.add(to, in.Out, at, groups)
		m.add(to, in.Arg, at, groups)
	case syntax.InstEmptyWidth:
		if m.isAt(syntax.EmptyOp(in.Arg), at) {
			m.add(to, in.Out, at, groups)
		}
	case syntax.InstCapture:
		before := groups[in.Arg]
		groups[in.Arg] = at
		m.add(to, in.Out, at, groups)
		groups[in.Arg] = before
	default:
		to.pcs, to.groups = append(to.pcs, pc), append(to.groups, groups...)
		m.steps += len(groups) / groupsPerStep
	}
}

// isAt reports whether an anchor holds at a position.
func (m *machine) isAt(anchor syntax.EmptyOp, at int) bool {
	if m.java.hasAnchors && anchor&(syntax.EmptyBeginText|syntax.EmptyEndText) == 0 {
		return m.isAtInJava(anchor, at)
	}
	before, after := rune(-1), rune(-1) // only ASCII matters
	if at > 0 {
		before = rune(m.text[at-1])
	}
	if at < len(m.text) {
		after = rune(m.text[at])
	}
	return anchor&^syntax.EmptyOpContext(before, after) == 0
}
