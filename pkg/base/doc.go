// Package base groups the general helpers: error kinds, locks, child processes, retries, atomic files, the version,
// the remedies for each Linux distribution, the parsing of user input and the escaping of output.
//
// A package belongs here if it has no storage logic, and imports nothing from Tarn outside this folder.
package base
