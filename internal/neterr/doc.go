// Package neterr names the socket errors that have different numbers on Windows.
package neterr
