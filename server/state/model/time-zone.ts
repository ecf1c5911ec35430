/** Matches `head` and the names of the tz database. A name is also a path, so it has no dots. */
export const timeZonePattern = /^(?:head|[A-Z][\w+-]{0,31}(?:\/[A-Z][\w+-]{0,31}){0,2})$/;

export const timeZoneForm = "head, or a time zone such as Europe/Vienna or UTC";
