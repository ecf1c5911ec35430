/** Returns the files of the DKMS module NAME/1.0, whose parameter `answer` has the C expression `answer` as its default. */
export function dkmsModule(name: string, answer = "42"): Record<string, string> {
  return {
    [`usr/src/${name}-1.0/${name}.c`]: `#include <linux/module.h>
static int answer = ${answer};
module_param(answer, int, 0444);
MODULE_DESCRIPTION("Test module");
MODULE_LICENSE("GPL");
`,
    [`usr/src/${name}-1.0/Makefile`]: `obj-m := ${name}.o\n`,
    [`usr/src/${name}-1.0/dkms.conf`]: `PACKAGE_NAME=${name}\nPACKAGE_VERSION=1.0\nBUILT_MODULE_NAME[0]=${name}\nDEST_MODULE_LOCATION[0]=/updates/dkms\nAUTOINSTALL=yes\n`,
  };
}
