package repotxn

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func byKey(r *http.Request) (Client, error) {
	if r.Header.Get("X-Key") != "secret" {
		return Client{}, errMine
	}
	return Client{Actor: "root"}, nil
}

// post returns the status and the body of the response.
func post(url, body string, headers ...string) string {
	request := must(http.NewRequest("POST", url, strings.NewReader(body)))
	for headers = append([]string{"X-Key", "secret"}, headers...); len(headers) > 0; headers = headers[2:] {
		request.Header.Set(headers[0], headers[1])
	}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return response.Status + " " + string(must(io.ReadAll(response.Body)))
}

func TestAdminAPIServesOnlyWhomTheHostAccepts(t *testing.T) {
	store := newStore(t)
	is(t, errorOf(store.NewServer(&ServerOptions{BackupDirectory: "relative"})), ErrInvalidArgument)
	server := must(store.NewServer(&ServerOptions{
		BackupDirectory: t.TempDir() + "/new",
		Policy:          func(context.Context, *Push) error { return errMine },
	}))
	web, shut := httptest.NewServer(server.Admin(byKey)), httptest.NewServer(server.Admin(nil))
	defer web.Close()
	defer shut.Close()
	const create, app = "/api/repositories", `{"path": "app"}`
	contains(t, post(shut.URL+create, app), "403 ")
	contains(t, post(web.URL+create, app, "X-Key", "wrong"), "401 ")
	contains(t, post(web.URL+create, app, "Authorization", "Basic eDp5", "Sec-Fetch-Site", "cross-site"), "403 ")
	contains(t, post(web.URL+"/app/git-receive-pack", "0000"), "404 ")
	contains(t, post(web.URL+create, app), "201 ")
	contains(t, post(web.URL+create+"/app/-/commits", `{"branch": "main", "message": "m",
		"author": {"name": "Ann", "email": "ann@example.org"}, "changes": [{"path": "f", "content": ""}]}`), errMine.Error())
	contains(t, post(web.URL+"/api/backups", `{"directory": "../outside"}`), "400 ")
	contains(t, post(web.URL+"/api/backups", "{}"), "201 ")
	ok(t, store.Close())
	contains(t, post(web.URL+create, app), "503 ")
}
