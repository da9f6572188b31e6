package election

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// The package errors calls the Unwrap, Is and As methods of an error, which can panic, as they do on
// a nil pointer. The application cannot recover on the library's goroutines, so the library examines
// errors only with the functions in this file. That includes the error of a request, which can wrap
// the cause of the application's context, or the result of a callback in its TLSConfig.

// errorIs is [errors.Is], but returns false after a panic.
func errorIs(err, target error) bool {
	defer func() { _ = recover() }()
	return errors.Is(err, target)
}

// errorAs is [errors.As], but returns false after a panic.
func errorAs(err error, target any) bool {
	defer func() { _ = recover() }()
	return errors.As(err, target)
}

// errorUnwrap is [errors.Unwrap], but returns nil after a panic.
func errorUnwrap(err error) error {
	defer func() { _ = recover() }()
	return errors.Unwrap(err)
}

// errorArgs returns the log fields of an error.
func errorArgs(err error) (args []any) {
	defer func() {
		if recover() != nil {
			// Error may panic too, which fmt tolerates but a log handler may not. A nil pointer is
			// printed as <nil>, so only the stack shows its type.
			args = []any{"error", fmt.Sprint(err), "stack", string(debug.Stack())}
		}
	}()
	if p, ok := errors.AsType[*panicError](err); ok {
		return []any{"error", err, "stack", string(p.stack)}
	}
	return []any{"error", err}
}
