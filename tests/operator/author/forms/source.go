// Collects the schema and the code of a program, and joins them to a project.

package forms

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const packageFile = `{
  "name": "shop",
  "private": true,
  "type": "module",
  "imports": { "#onebox": "./generated/onebox.ts", "#schema": "./generated/schema.ts" }
}
`

const compilerFile = `{
  "include": ["src", "generated"],
  "compilerOptions": {
    "strict": true,
    "noEmit": true,
    "target": "esnext",
    "module": "preserve",
    "types": [],
    "lib": ["es2024", "esnext.iterator", "esnext.collection"],
    "allowImportingTsExtensions": true,
    "skipLibCheck": true
  }
}
`

const schemaFile = `syntax = "proto3";
package shop.v1;

import "google/api/annotations.proto";
import "google/protobuf/timestamp.proto";
import "onebox/options.proto";

service Shop {
  option (onebox.service) = { %sedition: 2027 newest_version: %d retired_methods: [%s] };
%s}
%s`

const (
	readOnly   = "read_only: true"
	schemaPath = "shop.proto"
)

var (
	api = strings.Fields(
		"apply asRefusal convert feature hours isFlowError minutes prepare query refuse seconds " +
			"toDate workflow")
	word = regexp.MustCompile(`\w+`)
)

type source struct {
	methods, messages, code string
	names                   []string
	rpcs                    []rpc
	// options has further options of the service.
	options string
	// undoes wraps effects in tx.runOrUndo.
	undoes bool
}

// rpc declares a method with the route /v1/NAME, and the message NAMERequest.
type rpc struct {
	name string
	// returns is by default Answer, which has the field text.
	returns string
	options string
	request []string
	// isGet gives the route the verb GET instead of POST.
	isGet bool
	grant
}

// grant states who may call a method. By default, that is each caller with a token of the tenant.
type grant struct {
	IsPublic bool
	Allow    []string
	// IsClosed omits the route and the decision, as a timer or a reply may.
	IsClosed bool
}

var (
	onlyService = grant{Allow: []string{"service:shop"}}
	onlyAdmin   = grant{Allow: []string{"admin"}}
)

func (g grant) option() string {
	if g.Allow != nil {
		return "allow: [" + quoted(g.Allow) + "]"
	}
	return when(!g.IsClosed, fmt.Sprint("public: ", g.IsPublic))
}

func (s *source) declares(name string) bool { return slices.Contains(s.names, name) }

func (s *source) method(m rpc) {
	s.names = append(s.names, m.name)
	s.rpcs = append(s.rpcs, m)
	route := fmt.Sprintf(either(m.isGet, `get: "/v1/%s"`, `post: "/v1/%s" body: "*"`), m.name)
	options := strings.TrimSpace(m.option() + " " + m.options)
	s.methods += fmt.Sprintf("  rpc %[1]s(%[1]sRequest) returns (%[2]s) {\n%[3]s%[4]s  }\n",
		m.name, either(m.returns == "", "Answer", m.returns),
		when(!m.IsClosed, "    option (google.api.http) = { "+route+" };\n"),
		when(options != "", "    option (onebox.method) = { "+options+" };\n"))
	s.message(m.name+"Request", m.request...)
}

// message declares a message. Its lines have no semicolons.
func (s *source) message(name string, lines ...string) {
	s.names = append(s.names, name)
	body := strings.Join(each(lines, func(line string) string { return "  " + line + ";\n" }), "")
	s.messages += fmt.Sprintf("\nmessage %s {\n%s}\n", name, body)
}

func (s *source) event(name string, id, sinceVersion int, fields ...string) {
	option := fmt.Sprintf("option (onebox.event) = { id: %d%s }", id, since(sinceVersion))
	s.message(name, append([]string{option}, fields...)...)
}

func (s *source) codef(format string, values ...any) {
	s.code += "\n" + fmt.Sprintf(format, values...) + "\n"
}

func (a *author) source(p *program) *source {
	s := &source{undoes: a.has("run-or-undo")}
	s.message("Answer", "string text = 1")
	for _, f := range a.forms() {
		if f.write != nil {
			f.write(a, p, s)
		}
	}
	if s.methods == "" {
		s.needNotes()
	}
	return s
}

func (a *author) files(p *program) Files {
	s := a.source(p)
	words := word.FindAllString(s.code, -1)
	imports := func(module string, names []string) string {
		used := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return !slices.Contains(words, name)
		})
		return fmt.Sprintf("import { %s } from %q;\n", list(used), module)
	}
	return Files{
		"package.json":  packageFile,
		"tsconfig.json": compilerFile,
		schemaPath: fmt.Sprintf(schemaFile,
			s.options, p.Version, quoted(p.RetiredMethods), s.methods, s.messages),
		"src/shop.ts": imports("#onebox", api) + imports("#schema", s.names) + s.code,
	}
}

func since(version int) string { return when(version > 1, fmt.Sprint(" since_version: ", version)) }

func when(condition bool, text string) string { return either(condition, text, "") }

func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

func list(items []string) string { return strings.Join(items, ", ") }

func quoted(items []string) string {
	return list(each(items, func(item string) string { return `"` + item + `"` }))
}

// each never returns nil, so its JSON is always a list.
func each[T, U any](items []T, convert func(T) U) []U {
	converted := make([]U, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}
