package released

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// goapiLister describes packages with one line for each fact that a program can rely on. A line leaves out what a
// program cannot see: the names of parameters, the names of type parameters (T0, T1 and so on), and the aliases through
// which a signature names a type.
type goapiLister struct {
	entries []string
	from    *types.Package // the package whose names need no qualifier
	hidden  []*types.Named // types of this module that programs can reach but not name
}

// goapiEntries returns the sorted entries of the given packages.
func goapiEntries(packages []*types.Package) []string {
	l := new(goapiLister)
	for _, l.from = range packages {
		for _, name := range l.from.Scope().Names() {
			if o := l.from.Scope().Lookup(name); o.Exported() {
				l.object(o)
			}
		}
	}
	for i := 0; i < len(l.hidden); i++ { // the members of one type can add more types
		l.from = l.hidden[i].Obj().Pkg()
		l.object(l.hidden[i].Obj())
	}
	slices.Sort(l.entries)
	return slices.Compact(l.entries)
}

func (l *goapiLister) add(format string, args ...any) {
	l.entries = append(l.entries, strings.TrimPrefix(l.from.Path(), goapiModule)+" "+fmt.Sprintf(format, args...))
}

func (l *goapiLister) object(o types.Object) {
	switch o := o.(type) {
	case *types.Const:
		l.add("%s const %s = %s", o.Name(), l.text(o.Type()), o.Val().ExactString())
	case *types.Var:
		l.add("%s var %s", o.Name(), l.text(o.Type()))
	case *types.Func:
		l.add("%s %s", o.Name(), l.text(o.Type()))
	case *types.TypeName:
		switch t := o.Type().(type) {
		case *types.Alias:
			l.add("%s type%s = %s", o.Name(), l.typeParams(t.TypeParams()), l.text(t))
			if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() != nil && !strings.HasPrefix(n.Obj().Pkg().Path(), goapiModule) {
				l.members(o.Name(), n) // an upgrade of the other module must not remove them either
			}
		case *types.Named:
			l.add("%s type%s %s", o.Name(), l.typeParams(t.TypeParams()), l.kind(t))
			l.members(o.Name(), t)
		}
	}
}

// kind describes a type's underlying type. For an interface that programs can implement, the result includes all
// methods, so that adding a method changes it.
func (l *goapiLister) kind(t *types.Named) string {
	switch u := t.Underlying().(type) {
	case *types.Struct:
		return "struct"
	case *types.Interface:
		if slices.ContainsFunc(slices.Collect(u.Methods()), func(m *types.Func) bool { return !m.Exported() }) {
			return "sealed interface"
		}
	}
	return l.text(t.Underlying())
}

// members adds the fields and methods of a type, including those that it gets from embedded types.
func (l *goapiLister) members(name string, t *types.Named) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		if t.Obj().Exported() && types.Comparable(t) {
			l.add("%s comparable", name)
		}
		l.fields(name, t, s, map[*types.Struct]bool{})
	}
	values := types.NewMethodSet(t)
	for _, set := range []*types.MethodSet{values, types.NewMethodSet(types.NewPointer(t))} {
		for m := range set.Methods() {
			if m.Obj().Exported() && (set == values || values.Lookup(nil, m.Obj().Name()) == nil) {
				kind := map[bool]string{true: "method", false: "pointer method"}[set == values]
				l.add("%s.%s %s%s", name, m.Obj().Name(), kind, l.signature(m.Obj().Type().(*types.Signature)))
			}
		}
	}
}

func (l *goapiLister) fields(name string, of types.Type, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true
	for i := range s.NumFields() {
		f := s.Field(i)
		if selected, _, _ := types.LookupFieldOrMethod(of, true, nil, f.Name()); f.Exported() && selected == f {
			l.add("%s.%s field %s", name, f.Name(), strings.TrimSpace(l.text(f.Type())+" "+s.Tag(i)))
		}
		inner := f.Type().Underlying()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem().Underlying()
		}
		if inner, ok := inner.(*types.Struct); ok && f.Embedded() && !seen[inner] {
			l.fields(name, of, inner, seen)
		}
	}
}

func (l *goapiLister) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return l.named(t)
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Pointer:
		return "*" + l.text(t.Elem())
	case *types.Slice:
		return "[]" + l.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.text(t.Elem()))
	case *types.Map:
		return "map[" + l.text(t.Key()) + "]" + l.text(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + l.text(t.Elem())
	case *types.Signature:
		return "func" + l.typeParams(t.TypeParams()) + l.signature(t)
	case *types.Interface:
		return l.iface(t)
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			terms = append(terms, map[bool]string{true: "~"}[term.Tilde()]+l.text(term.Type()))
		}
		return strings.Join(terms, " | ")
	default:
		return types.TypeString(t, nil)
	}
}

func (l *goapiLister) named(t *types.Named) string {
	name := t.Obj().Name()
	if p := t.Obj().Pkg(); p != nil {
		path, ours := strings.CutPrefix(p.Path(), goapiModule)
		// The types of package store appear only in StoreBackend's method, which programs neither call nor implement.
		hidden := !t.Obj().Exported() || strings.Contains("/"+path, "/internal/") && path != "streams/internal/store"
		if ours && hidden && !slices.Contains(l.hidden, t.Origin()) {
			l.hidden = append(l.hidden, t.Origin())
		}
		if p != l.from {
			name = path + "." + name
		}
	}
	var args []string
	for a := range t.TypeArgs().Types() {
		args = append(args, l.text(a))
	}
	return name + goapiBrackets(args)
}

func (l *goapiLister) iface(t *types.Interface) string {
	var parts []string
	for e := range t.EmbeddedTypes() {
		if i, ok := e.Underlying().(*types.Interface); !ok || !i.IsMethodSet() {
			parts = append(parts, l.text(e))
		}
	}
	for m := range t.Methods() {
		parts = append(parts, m.Name()+l.signature(m.Signature()))
	}
	if parts == nil {
		return "any"
	}
	return "interface{ " + strings.Join(parts, "; ") + " }"
}

func (l *goapiLister) typeParams(list *types.TypeParamList) string {
	var params []string
	for p := range list.TypeParams() {
		params = append(params, l.text(p)+" "+l.text(p.Constraint()))
	}
	return goapiBrackets(params)
}

func (l *goapiLister) signature(s *types.Signature) string {
	texts := func(list *types.Tuple) (all []string) {
		for v := range list.Variables() {
			all = append(all, l.text(v.Type()))
		}
		return all
	}
	params, results := texts(s.Params()), texts(s.Results())
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	result := strings.Join(results, ", ")
	if len(results) > 1 {
		result = "(" + result + ")"
	}
	return strings.TrimSpace("(" + strings.Join(params, ", ") + ") " + result)
}

func goapiBrackets(list []string) string {
	if list == nil {
		return ""
	}
	return "[" + strings.Join(list, ", ") + "]"
}
