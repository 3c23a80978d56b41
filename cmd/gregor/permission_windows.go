package main

// permissionHint adds nothing on Windows, where an owner and a mode do not explain rights.
func permissionHint(error) string { return "" }

func ownerWarning(string) string { return "" }
