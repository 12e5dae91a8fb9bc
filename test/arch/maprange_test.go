package arch

import (
	"errors"
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// Map iteration order is randomized. In a pure package, every range over a map needs a comment confirming that the
// order does not matter.
func TestMapRangesInPurePackagesAreMarked(t *testing.T) {
	byPackage := map[string][]source{}
	for _, s := range sources(t) {
		if !s.test && !within(ioPackages, s.pkg) && !outside(s.pkg) && layerOf(s.pkg) >= 0 {
			byPackage[s.pkg] = append(byPackage[s.pkg], s)
		}
	}
	for _, files := range byPackage { // any order
		checkMapRanges(t, files)
	}
}

func checkMapRanges(t *testing.T, pkg []source) {
	var files []*ast.File
	for _, s := range pkg {
		files = append(files, s.file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	// Imports are not resolved, so maps from other packages have no type here and are not checked. Nearly all ranges
	// are over a package's own maps.
	conf := types.Config{Importer: noImports{}, Error: func(error) {}, DisableUnusedImportCheck: true}
	_, _ = conf.Check(pkg[0].pkg, positions, files, info)
	for i, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			r, ok := n.(*ast.RangeStmt)
			if !ok {
				return true
			}
			tv, ok := info.Types[r.X]
			if !ok || tv.Type == nil {
				return true
			}
			if _, isMap := tv.Type.Underlying().(*types.Map); !isMap {
				return true
			}
			line := positions.Position(r.Pos()).Line
			if !strings.Contains(pkg[i].lines[line-1], "// any order") {
				t.Errorf("%s:%d: range over a map: sort the keys, or add the comment // any order", pkg[i].path, line)
			}
			return true
		})
	}
}

type noImports struct{}

func (noImports) Import(path string) (*types.Package, error) {
	return nil, errors.New("imports are not resolved")
}
