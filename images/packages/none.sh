# shellcheck shell=sh
# The package interface of edit.sh for an image without apt-get and dnf. The head refuses packages and repositories for such an image.

packages_prepare() { :; }
packages_use_mirrors() { :; }
packages_prepare_shell() { :; }
packages_install_headers() { false; }
packages_replace_kernel() { :; }
packages_clean() { :; }
