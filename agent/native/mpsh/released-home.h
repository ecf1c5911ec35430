#ifndef PROVISION_RELEASED_HOME_H
#define PROVISION_RELEASED_HOME_H

#define RELEASED_MODE "--mpmake-node"

/* Runs a recipe line that an mpmake of release 0.4.0 or earlier has sent to this node. */
int released_line_main(int argc, char **argv);

#endif
