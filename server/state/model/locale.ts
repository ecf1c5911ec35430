export const localePattern = /^(?:C|[a-z]{2,3}_[A-Z]{2})\.(?:UTF-8|utf8)(?:@[a-z]{1,20})?$/;

export const localeForm = "a UTF-8 locale such as C.UTF-8 or en_US.UTF-8";
