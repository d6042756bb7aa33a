// Package gate holds the tests that make test runs. They are one package, so that they share -parallel.
package gate
