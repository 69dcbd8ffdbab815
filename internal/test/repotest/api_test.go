package repotest

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
)

const apiFile = "testdata/api.txt"

var (
	internalPackage = regexp.MustCompile(`(^|/)internal(/|$)`)
	// openPackage matches the packages that users call, which may grow.
	openPackage = regexp.MustCompile(`^(middleware|embedded|headers)(/|$)`)
	// policyTypes are the structs whose fields a policy file sets.
	policyTypes = []string{"quota.Policy", "quota.Numbers"}
)

// export is a name that a program outside this module can use.
type export struct {
	types.Object
	// name is FOLDER.Name or FOLDER.Type.Member, and owner is the part before the last dot.
	name, owner string
}

// Every export is a promise for all later releases, so none is added by accident.
func TestTheGoAPIIsClosed(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(apiFile)
	require.NoError(t, err)
	missing := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			missing[strings.TrimSpace(line)] = true
		}
	}
	var added, calls []string
	files := token.NewFileSet()
	for _, pkg := range publicPackages(t, files) {
		for _, e := range exports(pkg) {
			switch {
			case missing[e.name]:
				delete(missing, e.name)
			case mayBeAdded(e, files.Position(e.Pos()).Filename):
			case strings.HasPrefix(e.name, "gen/"):
				calls = append(calls, e.name)
			default:
				added = append(added, e.name)
			}
		}
	}
	report := func(advice string, names []string) {
		if len(names) > 0 {
			t.Errorf("%s\n\t%s", advice, strings.Join(names, "\n\t"))
		}
	}
	report("These names are new in a closed package. Unexport them, or move them under internal/. If that takes a trick, add them to "+apiFile+". "+
		"What users call belongs in middleware, embedded or headers.", added)
	report("These names come from a new service or method in proto/weir/v1. Add a field to the message of an existing call instead. "+
		"Calls between Weir's own processes belong in proto/weir/internal/v1, whose services may grow.", calls)
	report("These released names are gone. Restore them, since programs use them.", slices.Sorted(maps.Keys(missing)))
}

// mayBeAdded reports whether an export, declared in the given file, is in a part of the API that stays open.
func mayBeAdded(e export, file string) bool {
	_, isField := e.Object.(*types.Var)
	isMessage := strings.HasPrefix(e.name, "gen/weir/v1.") && strings.HasSuffix(file, ".pb.go") && !strings.HasSuffix(file, "_grpc.pb.go")
	folder, _, _ := strings.Cut(e.name, ".")
	return openPackage.MatchString(folder) || isMessage || isField && slices.Contains(policyTypes, e.owner)
}

// publicPackages loads the packages that other modules can import from the compiler's export data.
func publicPackages(t *testing.T, files *token.FileSet) (packages []*types.Package) {
	t.Helper()
	paths := slices.DeleteFunc(goList(t, "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, module+"..."), internalPackage.MatchString)
	compiled := map[string]string{}
	for _, line := range goList(t, append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...) {
		path, file, _ := strings.Cut(line, " ")
		compiled[path] = file
	}
	load := importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	for _, path := range paths {
		pkg, err := load.Import(path)
		require.NoError(t, err)
		packages = append(packages, pkg)
	}
	return packages
}

// goList returns the lines that go list prints.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	out, err := harness.Output(exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...))
	require.NoError(t, err)
	return strings.Split(out, "\n")
}

// exports lists the exported names of a package, and the members of its exported types. Members that
// come through an alias or an embedded type count, unless another module declares them.
func exports(pkg *types.Package) (list []export) {
	add := func(owner string, o types.Object) {
		if o.Exported() && o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path(), module) {
			list = append(list, export{o, owner + "." + o.Name(), owner})
		}
	}
	folder := strings.TrimPrefix(pkg.Path(), module)
	for _, name := range pkg.Scope().Names() {
		o := pkg.Scope().Lookup(name)
		add(folder, o)
		if _, isType := o.(*types.TypeName); !isType || !o.Exported() {
			continue
		}
		for _, member := range slices.Concat(fields(o.Type()), methods(o.Type())) {
			add(folder+"."+name, member)
		}
	}
	return list
}

// fields includes those of unexported embedded structs, which are listed nowhere else.
func fields(typ types.Type) (list []types.Object) {
	if pointer, ok := typ.Underlying().(*types.Pointer); ok {
		typ = pointer.Elem()
	}
	if s, ok := typ.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			list = append(list, field)
			if field.Embedded() && (!field.Exported() || isInternal(field.Type())) {
				list = append(list, fields(field.Type())...)
			}
		}
	}
	return list
}

func isInternal(typ types.Type) bool { return internalPackage.MatchString(typ.String()) }

func methods(typ types.Type) (list []types.Object) {
	if !types.IsInterface(typ) {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		list = append(list, method.Obj())
	}
	return list
}

func TestEveryKindOfExportIsSeen(t *testing.T) {
	t.Parallel()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "quota.go", `package quota
		const Const, private = 1, 2
		var Var int
		func Func()  {}
		type Policy struct { Field, private int }
		func (*Policy) Method() {}
		type Store interface { Get(); error }
		type hidden struct { Promoted int }
		func (hidden) Inherited() {}
		type Outer struct { *hidden }
		type Alias = hidden`, 0)
	require.NoError(t, err)
	pkg, err := (&types.Config{IgnoreFuncBodies: true}).Check(module+"quota", files, []*ast.File{file}, nil)
	require.NoError(t, err)
	open := map[string]bool{}
	for _, e := range exports(pkg) {
		open[strings.TrimPrefix(e.name, "quota.")] = mayBeAdded(e, "quota.go")
	}
	assert.Equal(t, map[string]bool{
		"Const": false, "Var": false, "Func": false, "Policy": false, "Policy.Field": true, "Policy.Method": false, "Store": false, "Store.Get": false,
		"Outer": false, "Outer.Promoted": false, "Outer.Inherited": false, "Alias": false, "Alias.Promoted": false, "Alias.Inherited": false,
	}, open)
}
