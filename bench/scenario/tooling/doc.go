// Package tooling measures administrative requests and gregor's commands.
package tooling
