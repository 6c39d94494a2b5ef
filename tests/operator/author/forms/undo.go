// Wraps the effects of other forms in tx.runOrUndo. A request with the field undoes leaves none.

package forms

const undoesField = "bool undoes = 14"

func init() { register("", form{name: "run-or-undo", percent: 50}) }

// undoable returns a statement of a feature. condition is the code that reads the field undoes.
func (s *source) undoable(condition, statement string) string {
	if !s.undoes {
		return statement
	}
	return `try {
    tx.runOrUndo(() => {
      ` + statement + `
      if (` + condition + `) refuse("ABORTED", "undone");
    });
  } catch (error) {
    asRefusal(error);
  }`
}

// drawUndo sometimes sets the field undoes of a request, and then returns true.
func (a *author) drawUndo(request Object) bool {
	undoes := a.oneIn(5) && a.has("run-or-undo")
	if undoes {
		request["undoes"] = true
	}
	return undoes
}
