// Package record carries typed values from a role's Show function to the controller. Both are the same binary, so the
// name of the Go type identifies a value, and its fields may change in any release.
package record

import (
	"encoding/json"
	"reflect"

	"github.com/pgrun/pgrun/runner"
)

// Add appends values to a status. Each must fit into a frame of 1 MiB, and a host may send 16 MiB in a run.
func Add[T any](status *runner.Status, values ...T) {
	for _, v := range values {
		status.Records = append(status.Records, New(v))
	}
}

// New encodes a value. It panics for a type that JSON cannot represent.
func New[T any](value T) runner.Record {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return runner.Record{Type: reflect.TypeFor[T]().String(), Data: data}
}

// Event returns the event with which a host would report a value.
func Event[T any](host string, value T) runner.Event {
	return runner.Event{Event: runner.EventRecord, Host: host, Record: New(value)}
}

// Parse returns the value of an event, if it carries a T. report.Clean makes its strings safe to print.
func Parse[T any](e runner.Event) (value T, ok bool) {
	if e.Event != runner.EventRecord {
		return value, false
	}
	return decode[T](e.Record)
}

// List returns the values of type T in a status.
func List[T any](status runner.Status) (values []T) {
	for _, r := range status.Records {
		if value, ok := decode[T](r); ok {
			values = append(values, value)
		}
	}
	return values
}

func decode[T any](r runner.Record) (value T, ok bool) {
	if r.Type != reflect.TypeFor[T]().String() {
		return value, false
	}
	var decoded T
	if err := json.Unmarshal(r.Data, &decoded); err != nil {
		return value, false
	}
	return decoded, true
}

// MapStrings returns a record in which every string has passed through a function. Invalid data is dropped.
func MapStrings(r runner.Record, convert func(string) string) runner.Record {
	if !json.Valid(r.Data) {
		return runner.Record{}
	}
	out := make([]byte, 0, len(r.Data))
	for i := 0; i < len(r.Data); i++ {
		if r.Data[i] != '"' {
			out = append(out, r.Data[i])
			continue
		}
		end := findStringEnd(r.Data, i)
		literal := r.Data[i : end+1]
		if end+1 == len(r.Data) || r.Data[end+1] != ':' { // a field's name stays, even if a secret is part of it
			var text string
			_ = json.Unmarshal(literal, &text) // the data is valid
			literal, _ = json.Marshal(convert(text))
		}
		out, i = append(out, literal...), end
	}
	return runner.Record{Type: r.Type, Data: out}
}

// findStringEnd returns the index of the quote that ends a string in valid JSON.
func findStringEnd(data []byte, start int) int {
	i := start + 1
	for ; data[i] != '"'; i++ {
		if data[i] == '\\' {
			i++
		}
	}
	return i
}
