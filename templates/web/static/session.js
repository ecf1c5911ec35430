// A browser sends a cookie to every port of a host, but only below the cookie's path. Each session therefore has a secret path.
// This script keeps that path in the storage of the origin, which other ports cannot read, and out of the address bar.
{
  const { session, resume } = document.documentElement.dataset;
  const prefix = /^\/s\/[\w-]+/;
  const shown = location.pathname.replace(prefix, "") || "/";
  const stored = localStorage.getItem("session");

  if (session !== undefined) localStorage.setItem("session", session);
  else if (resume !== undefined && stored !== null) {
    if (shown === location.pathname) location.replace(stored + shown + location.search + location.hash);
    else if (location.pathname.startsWith(stored)) localStorage.removeItem("session");
  }
  // A change of the history would cancel the navigation above.
  if (shown !== location.pathname) history.replaceState(null, "", shown + location.search + location.hash);
}
