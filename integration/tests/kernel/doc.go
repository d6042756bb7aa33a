// Package kernel tests what containers cannot show: a host with its own kernel, and the worker's code on arm64.
package kernel
